"""The sessions of Dramatiq. See ../doc.go."""

from dramatiq_app import called_back, publishing, publishing_once, say
from harness import length, main, session, wait_for
from notes import PREFIX, noted, open_gate


def start(w, *flags, **env):
    arguments = ["dramatiq", "dramatiq_app", *flags]
    w.start(["-m", *arguments], arguments, dramatiq_restart_delay="200", dramatiq_worker_timeout="100", **env)


@session
def outage(w):
    start(w, "-p", "1", "-t", "9")
    publishing.send("unconfirmed-child", "child", "dropping")
    publishing.send("outage-retry", "retry", "cut")
    publishing.send("outage-child", "child", "cut")
    publishing_once.send("outage-last-attempt", "child", "cut")
    (publishing.message("outage-pipeline", "", "cut") | say.message("followed outage-pipeline")).run()
    publishing.send_with_options(args=("outage-callback", "", "cut"), on_success=called_back)
    publishing.send("outage-finished", "", "cut")
    wait_for("began", times=7)
    wait_for("connected", times=4)

    w.network.drop()
    open_gate("dropping")
    wait_for("ended unconfirmed-child")
    w.network.cut()
    open_gate("cut")
    wait_for("ended outage-", times=6)
    w.network.restore()

    names = "unconfirmed-child", "outage-retry", "outage-child", "outage-last-attempt", "outage-pipeline", "outage-callback"
    wait_for(*(f"followed {name}" for name in names))
    say.send("last")
    wait_for("last")
    w.signal("SIGTERM")
    status = w.exit_status()
    for name in (*names, "outage-finished"):
        with w.scenario(name) as seen:
            seen.update(runs=len(noted(f"began {name}")), followers=len(noted(f"followed {name}")))
    with w.scenario("shutdown-after-outage") as seen:
        seen.update(status=status, queued=[length(PREFIX + end) for end in ("", ".DQ", ".XQ")])


main()
