from tasks import ask, export, geocode, jobs, summarize

print(jobs.call(geocode, "Main Street"))
print(jobs.call(export, tenant=7))
print(jobs.call(ask, "acme", "why"))
print(jobs.call(summarize, "a book"))
