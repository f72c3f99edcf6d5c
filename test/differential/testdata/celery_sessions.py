"""The sessions of Celery. See ../doc.go."""

from celery_app import early, late, say
from harness import length, main, session, wait_for
from notes import PREFIX, noted, open_gate


def start(w, *flags, **env):
    arguments = ["celery", "-A", "celery_app", "worker", "--without-mingle", "--without-gossip", "--without-heartbeat", *flags]
    w.start(["-m", *arguments], arguments, **env)


def dead_letters():
    return length(f"magne.v1.dead.{PREFIX}") or 0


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
