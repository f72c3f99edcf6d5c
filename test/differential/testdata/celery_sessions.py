"""The sessions of Celery. See ../doc.go."""

import json
import os
import sys
import time
from datetime import datetime, timedelta, timezone

import pika
from celery_app import (
    QUEUES,
    app,
    backlog,
    dies_early,
    dies_late,
    early,
    expects,
    fails,
    late,
    limited,
    logs,
    logs_itself,
)
from celery_app import rejects_once, release, remembers, reminds, retries, say
from harness import channel, consumers, counted, length, main, session, take, wait, wait_for, wait_for_consumers
from notes import HERE, PREFIX, noted, open_gate


def start(w, *flags, ours=None, **env):
    arguments = ["-A", "celery_app", "worker", "--without-mingle", "--without-gossip", "--without-heartbeat", *flags]
    # `python3 -m celery` cannot restart itself at SIGHUP.
    script = os.path.join(os.path.dirname(sys.executable), "celery")
    w.start([script, *arguments], ours or ["celery", *arguments], **env)


def dead_letters():
    return length(f"magne.v1.dead.{PREFIX}") or 0


def outcome(id):
    # AsyncResult caches a result that is ready. That matters because the file is empty while a worker rewrites it.
    result = app.AsyncResult(id)
    wait(f"the result of {id}", result.ready)
    return {"state": result.state, "result": type(result.result).__name__, "runs": len(noted(f"began {id}"))}


def state(id):
    return outcome(id)["state"]


def wait_until_active(*ids):
    """Wait until the worker's main process knows that these jobs have started."""

    def active():
        replies = app.control.inspect(timeout=5, limit=1).active() or {}
        return {job["id"] for jobs in replies.values() for job in jobs}

    wait(f"{ids} to be active", lambda: active() >= set(ids))


def wait_until_idle():
    """Wait until the worker has acked its jobs.

    Celery's main process does that in its event loop, which SIGTERM ends.
    """

    def has_none(kind):
        replies = getattr(app.control.inspect(timeout=5, limit=1), kind)()
        return replies and not any(replies.values())

    for kind in "reserved", "active", "active":  # the last reply comes from a later turn of that loop
        wait(f"no job to be {kind}", lambda: has_none(kind))


def sigterm_during_shutdown(w, begin):
    early.apply_async(("", "stopping"), task_id="long")
    wait_for("began long")
    begin()
    for _ in range(2):
        time.sleep(0.5)  # so that the requests arrive separately
        w.signal("SIGTERM")
    time.sleep(0.5)
    open_gate("stopping")
    return {"status": w.exit_status(), "state": state("long")}


@session
def work(w):
    with channel() as c:
        c.queue_declare(f"{PREFIX}.rejected", durable=True)
    start(w, "-c", "1", CELERY_WORKER_REVOKE_EXPIRES="0.5")
    fails.apply_async(("reject",), task_id="reject")
    fails.apply_async(("fail",), task_id="fail")
    app.send_task("nobody", task_id="unknown")
    with w.scenario("rejection") as seen:
        seen["rejected"] = sorted(properties.correlation_id for properties, _ in take(f"{PREFIX}.rejected", 3))
        seen.update(runs=noted("began"), states=[state("fail"), state("unknown")])
    with w.scenario("rejection-kept") as seen:
        seen["dead_letters"] = dead_letters()
    with w.scenario("expected-error") as seen:
        before = dead_letters()
        seen.update(outcome(expects.apply_async(task_id="expected").id))
        say.delay("after the expected error")
        wait_for("after the expected error")
        seen.update(dead_letters=dead_letters() - before, warned="foreseen" in w.log())
    with w.scenario("retries") as seen:
        seen.update(state=state(retries.apply_async(task_id="retries").id), runs=noted("retries"))
    with w.scenario("many-log-lines") as seen:
        logs.delay()
        wait("the last log line", lambda: "the last line" in w.log())
        seen["lines"] = w.log().count("chatter ")
    with w.scenario("default-log-format") as seen:
        seen["json"] = next(line for line in w.log().splitlines() if "the last line" in line).startswith("{")
    with w.scenario("old-revocation") as seen:
        wait("the remote control", lambda: app.control.ping(timeout=1, limit=1))
        app.control.revoke("revoked", reply=True, timeout=60, limit=1)
        time.sleep(0.6)  # longer than the revocation's expiry
        app.control.revoke("another", reply=True, timeout=60, limit=1)
        say.apply_async(("revoked task ran",), task_id="revoked")
        say.delay("after the revoked task")
        wait_for("after the revoked task")
        seen.update(runs=len(noted("revoked task ran")), state=state("revoked"))
    with w.scenario("terminate") as seen:
        early.apply_async(("", "never"), task_id="terminated")
        wait_for("began terminated")
        wait_until_active("terminated")
        app.control.revoke("terminated", terminate=True, reply=True, timeout=60, limit=1)
        wait_for("sent terminated task_revoked")
        seen.update(outcome("terminated"))
    with w.scenario("own-log-handlers") as seen:
        logs_itself.delay()
        seen.update(w.own_lines())
        seen["printed"] = wait("the printed line", lambda: w.output("stderr").count("a printed line"))
    with w.scenario("expiry") as seen:
        early.apply_async(("", "expired"), task_id="blocking")
        wait_for("began blocking")
        for id, seconds in ("expired", -1), ("expires-waiting", 0.5), ("expires-later", 3600):
            # Send the expiry only as a header, or the broker might drop the message.
            expires = datetime.now(timezone.utc) + timedelta(seconds=seconds)
            say.apply_async((f"began {id}",), task_id=id, headers={"expires": expires.isoformat()})
        time.sleep(0.6)
        open_gate("expired")
        seen.update({id: outcome(id) for id in ("expired", "expires-waiting", "expires-later")})
    with w.scenario("sighup") as seen:
        open_gate("release")
        w.signal("SIGHUP")
        seen["new_code"] = wait("the new code", lambda: release.delay() and time.sleep(0.3) or bool(noted("release 2")))
    with w.scenario("killed") as seen:
        seen.update(outcome(dies_early.apply_async(task_id="killed").id))
    with w.scenario("killed-acks-late") as seen:
        seen.update(outcome(dies_late.apply_async(task_id="late-killed").id))
    with w.scenario("sigterm-during-shutdown") as seen:
        seen.update(sigterm_during_shutdown(w, app.control.shutdown))  # as after a preStop hook
    with w.scenario("task-signals") as seen:
        seen.update(
            {
                id: counted(f"sent {id} ")
                for id in ("long", "retries", "fail", "reject", "unknown", "killed", "terminated")
            }
        )
    with w.scenario("discarded-signals") as seen:
        seen.update({id: sorted(counted(f"sent {id} ")) for id in ("revoked", "expired")})


@session
def signed(w):
    start(w, "-c", "2")
    early.apply_async(("", "signed"), task_id="running")
    wait_for("began running")
    wait_until_active("running")
    with w.scenario("unsigned-control") as seen:
        for serializer in "json", "wrong-key":
            mailbox = app.control.Mailbox(PREFIX, type="fanout", serializer=serializer)(app.connection_for_write())
            mailbox.abcast("revoke", {"task_id": "running", "terminate": True})
            mailbox.abcast("shutdown")
        seen["revoked"] = list(wait("a reply", app.control.inspect(timeout=5, limit=1).revoked).values())
        open_gate("signed")
        seen.update(outcome("running"))
    with w.scenario("unsigned-eta-and-rate-limit") as seen:
        for serializer in "json", "wrong-key":
            say.apply_async(("unsigned ran",), countdown=3600, serializer=serializer)
            limited.apply_async(("unsigned ran",), serializer=serializer)
        limited.delay("within the limit")
        wait_for("within the limit")
        wait("four refusals", lambda: max(len(noted("refused")), w.log().count("Can't decode message body")) >= 4)
        seen.update(
            runs=noted("unsigned ran"), scheduled=list(app.control.inspect(timeout=60, limit=1).scheduled().values())
        )
    with w.scenario("signed-eta") as seen:
        due = time.time() + 0.5
        say.apply_async(("signed and due",), countdown=0.5)
        wait_for("signed and due")
        seen["early"] = time.time() < due
    with w.scenario("signed-shutdown") as seen:
        app.control.shutdown()
        seen["status"] = w.exit_status()


def behind_backlog(id, **options):
    """Send a job and then half a minute of other work, and see whether the job has to wait for all of it."""
    reminds.apply_async(task_id=id, **options)
    for _ in range(300):
        backlog.delay(id)
    wait_for(f"reminded {id}")
    seen = {"passed": len(noted(f"backlog {id}")) < 300, "priority": noted(f"reminded {id}")[0].split()[-1]}
    open_gate(id)
    wait_for(f"backlog {id}", times=300)
    return seen


@session
def delays(w):
    start(w, "-c", "1")
    wait_for_consumers(PREFIX)
    with w.scenario("many-countdowns") as seen:  # more than the prefetch count
        for _ in range(20):
            say.apply_async(("purged job ran",), countdown=200)
        say.delay("after the countdowns")
        wait_for("after the countdowns")
        seen["scheduled"] = [len(jobs) for jobs in app.control.inspect(timeout=60, limit=1).scheduled().values()]
    with w.scenario("countdown-and-backlog") as seen:
        seen.update(behind_backlog("countdown", countdown=3))
    with w.scenario("urgent-retry") as seen:
        seen.update(behind_backlog("retry", args=(3,), priority=9))
    say.apply_async(("tomorrow",), countdown=86400)
    say.delay("after tomorrow's job")
    wait_for("after tomorrow's job")
    w.signal("SIGTERM")
    w.exit_status()
    wait("the jobs to return", lambda: length(PREFIX) >= 20)
    jobs = [json.loads(body)[0][0] for _, body in take(PREFIX)]  # what app.control.purge() would remove
    with w.scenario("purge") as seen:
        seen["removed"] = jobs.count("purged job ran")
    with w.scenario("purge-long-delay") as seen:
        seen["removed"] = jobs.count("tomorrow")


def shared_memory(w, pool, *queues):
    start(w, "-P", pool, "-c", "2", "-Q", ",".join(queues))
    wait_for("signal worker_ready")  # Celery's solo pool runs waiting jobs before it sends this signal
    for entry in range(4):
        remembers.apply_async((entry,), queue=queues[entry % len(queues)])
    wait_for("remembered", times=4)
    with w.scenario(f"{pool}-shared-memory") as seen:
        w.signal("SIGTERM")
        seen.update(status=w.exit_status(), tasks=counted("remembered"), signals=noted("signal"))


@session
def solo(w):
    shared_memory(w, "solo", PREFIX, f"{PREFIX}.second", f"{PREFIX}.third")


@session
def threads(w):
    shared_memory(w, "threads", PREFIX)


@session
def gevent(w):
    shared_memory(w, "gevent", PREFIX)


@session
def temporary(w):
    start(w, "-c", "1")
    with w.scenario("temporary-queues") as seen:
        wait("a consumer or the refusal", lambda: consumers(f"{PREFIX}.auto") or w.process.poll() is not None)
        seen["refused"] = [end for end in ("auto", "all") if f"-X {PREFIX}.{end}" in w.log() and w.process.poll()]
        w.signal("SIGTERM")
        w.exit_status()
    with w.scenario("excluded-queues") as seen:
        start(w, "-c", "1", "-X", f"{PREFIX}.auto,{PREFIX}.all")
        seen.update(outcome(say.apply_async(("began ordinary",), task_id="ordinary").id))


@session
def revocations(w):
    def revoke_and_restart(id, before, after):
        """Revoke a job with a countdown, and see what the next worker does with it."""
        before()
        wait("the remote control", lambda: app.control.ping(timeout=1, limit=1))
        app.control.revoke(id, reply=True, timeout=60, limit=1)
        w.signal("SIGTERM")
        w.exit_status()
        say.apply_async((f"began {id}",), task_id=id, countdown=0.5)
        after()
        wait("the job to end", lambda: noted(f"ended {id}") or noted(f"sent {id} task_revoked"))
        return outcome(id)

    def with_statedb():
        start(w, "-c", "1", "--statedb", "state-%n")

    def with_statedb_of_celery():
        with w.own_worker():
            with_statedb()

    def plain():
        start(w, "-c", "1")

    with w.scenario("statedb-of-celery") as seen:
        seen.update(revoke_and_restart("before-the-switch", with_statedb_of_celery, with_statedb))
    with w.scenario("statedb") as seen:
        seen.update(revoke_and_restart("stored", lambda: None, with_statedb))
    w.signal("SIGTERM")
    w.exit_status()
    with w.scenario("revoke-and-restart") as seen:
        seen["runs"] = revoke_and_restart("forgotten", plain, plain)["runs"]


@session
def cold(w):
    start(w, "-c", "2")
    late.apply_async(("", "never"), task_id="late")
    early.apply_async(("", "never"), task_id="early")
    wait_for("began", times=2)
    wait_until_active("late", "early")
    with w.scenario("cold-shutdown") as seen:
        w.signal("SIGQUIT")
        seen["status"] = w.exit_status()
        seen["queued"] = [properties.correlation_id for properties, _ in take(PREFIX, 1)]
        seen.update({id: app.AsyncResult(id).state for id in ("late", "early")})


@session
def replicas(w):
    pool = {"queue": PREFIX, "codec": "celery", "app": "celery_app"}
    with open(f"{HERE}/magne.yaml", "w") as f:
        json.dump(
            {
                "version": 1,
                "processes": 2,
                "shutdown": "1h",
                "broker": {"url": w.network.url},
                "pools": {"celery": pool},
            },
            f,
        )
    start(w, "-c", "1", ours=["run"])
    with w.scenario("replicas-log-handlers") as seen:
        logs_itself.delay()
        seen.update(w.own_lines())
    with w.scenario("replicas-sigterm") as seen:
        seen.update(sigterm_during_shutdown(w, lambda: w.signal("SIGTERM")))


@session
def topology(w):
    with channel() as c:
        c.queue_declare(f"{PREFIX}.n", durable=True, arguments={"x-max-length": 100})
        returning = {"x-message-ttl": 100, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": f"{PREFIX}.l"}
        c.queue_declare(f"{PREFIX}.wait", durable=True, arguments=returning)
    for priority in 1, 5, 0, 3:
        say.apply_async((f"priority {priority}",), priority=priority)
    start(w, "-c", "1")
    with w.scenario("priorities") as seen:
        wait_for("priority", times=4)
        seen["order"] = noted("priority")
    for name, queue in QUEUES.items():
        with w.scenario(name) as seen, channel() as c:
            wait_for_consumers(queue.name)
            exchange, key = ("", queue.name) if queue.no_declare else (queue.name, "key")
            headers = {"task": say.name, "id": name, "region": "north"}
            properties = pika.BasicProperties(
                content_type="application/json", content_encoding="utf-8", headers=headers
            )
            # Only the worker has bound the queue.
            c.basic_publish(exchange, key, json.dumps([[f"began {name}"], {}, {}]), properties)
            seen.update(outcome(name))
            with app.connection_for_write() as connection:
                queue(connection.default_channel).declare()  # as every sender does
    with w.scenario("retry-through-a-ttl-queue") as seen:
        seen.update(outcome(rejects_once.apply_async(task_id="loop", queue=f"{PREFIX}.l").id))
    with w.scenario("slow-shutdown-handler") as seen:
        w.signal("SIGTERM")
        seen.update(status=w.exit_status(), signals=noted("signal"))


@session
def outage(w):
    start(w, "-c", "9")
    late.apply_async(("child", "dropping"), task_id="unconfirmed-child")
    late.apply_async(("retry", "cut"), task_id="outage-retry")
    late.apply_async(("child", "cut"), task_id="outage-child")
    late.apply_async(("child", "cut"), task_id="slow-outage-child")
    (late.s("", "cut").set(task_id="outage-chain") | say.s("followed outage-chain")).delay()
    late.apply_async(("", "cut"), task_id="outage-finished")
    early.apply_async(("retry", "cut"), task_id="outage-early-retry")
    wait_for("began", times=7)
    wait_for("connected", times=5)

    w.network.drop()
    open_gate("dropping")
    wait_for("ended unconfirmed-child")
    w.network.cut()
    open_gate("cut")
    wait_for("ended outage-", times=5)
    wait_for("ended slow-outage-child")
    w.network.restore()
    wait_for("followed outage-retry")
    open_gate("restored")

    names = "unconfirmed-child", "outage-retry", "outage-child", "slow-outage-child", "outage-chain"
    wait_for(*(f"followed {name}" for name in names))
    say.delay("last")
    wait_for("last")
    wait_until_idle()
    w.signal("SIGTERM")
    status = w.exit_status()
    for name in names:
        with w.scenario(name) as seen:
            seen.update(runs=len(noted(f"began {name}")), followers=len(noted(f"followed {name}")))
    with w.scenario("outage-finished") as seen:
        seen.update(runs=len(noted("began outage-finished")), state=late.AsyncResult("outage-finished").state)
    with w.scenario("outage-early-retry") as seen:
        seen.update(runs=len(noted("began outage-early-retry")), dead_letters=dead_letters())
    with w.scenario("shutdown-after-outage") as seen:
        seen.update(status=status, queued=length(PREFIX))


main()
