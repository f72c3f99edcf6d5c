from datetime import date

from magne_actors import job
from tasks import Export, export, jobs, mail

request = Export("ada", since=date(2030, 1, 1))
id = jobs.send(export, request)  # returns when the broker has the job
path = jobs.wait(id, export)  # waits for the result
jobs.options(delay=600).send(mail, "ada", path)
print(path)

users = ["ada", "grace"]
ids = jobs.send_many(mail, [(user, path) for user in users])
ids += jobs.send_many(job(mail, user, path).options(id=f"mail-{user}") for user in users)
print(ids[2:])
