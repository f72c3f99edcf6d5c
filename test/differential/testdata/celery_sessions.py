"""The sessions of Celery. See ../doc.go."""

import time

from celery_app import app, early, fails, late, logs, retries, say
from harness import channel, length, main, session, take, wait, wait_for
from notes import PREFIX, noted, open_gate


def start(w, *flags, **env):
    arguments = ["celery", "-A", "celery_app", "worker", "--without-mingle", "--without-gossip", "--without-heartbeat", *flags]
    w.start(["-m", *arguments], arguments, **env)


def dead_letters():
    return length(f"magne.v1.dead.{PREFIX}") or 0


def state(id):
    result = app.AsyncResult(id)
    wait(f"the result of {id}", result.ready)
    return result.state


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
    with w.scenario("retries") as seen:
        seen.update(state=state(retries.delay().id), runs=noted("retries"))
    with w.scenario("many-log-lines") as seen:
        logs.delay()
        wait("the last log line", lambda: "the last line" in w.log())
        seen["lines"] = w.log().count("chatter ")
    with w.scenario("old-revocation") as seen:
        wait("the remote control", lambda: app.control.ping(timeout=1, limit=1))
        app.control.revoke("revoked", reply=True, timeout=60, limit=1)
        time.sleep(0.6)  # longer than the revocation's expiry
        app.control.revoke("another", reply=True, timeout=60, limit=1)
        say.apply_async(("revoked task ran",), task_id="revoked")
        say.delay("after the revoked task")
        wait_for("after the revoked task")
        seen.update(runs=len(noted("revoked task ran")), state=state("revoked"))
    with w.scenario("sigterm-during-shutdown") as seen:
        early.apply_async(("", "stopping"), task_id="long")
        wait_for("began long")
        for _ in range(3):
            w.signal("SIGTERM")
            time.sleep(0.5)  # so that the signals arrive separately
        open_gate("stopping")
        seen.update(status=w.exit_status(), state=state("long"))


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
