"""The sessions of Dramatiq. See ../doc.go."""

import time

import dramatiq_app as app
from dramatiq_app import broker, called_back, publishing, publishing_once, say
from harness import PROGRAM, consumers, counted, length, main, session, take, wait, wait_for, wait_for_consumers
from notes import PREFIX, noted, open_gate


def start(w, *flags, **env):
    arguments = ["dramatiq", "dramatiq_app", *flags]
    w.start(["-m", *arguments], arguments, dramatiq_restart_delay="200", dramatiq_worker_timeout="100", **env)


def stop(w):
    w.signal("SIGTERM")
    return w.exit_status()


@session
def work(w):
    for priority in 1, 5, 0, 3:
        say.send_with_options(args=(f"priority {priority}",), broker_priority=priority)
    start(w, "-p", "1", "-t", "1", dramatiq_queue_prefetch="1")  # Dramatiq 1 runs prefetched messages in any order
    with w.scenario("priorities") as seen:
        wait_for("priority", times=4)
        seen["order"] = noted("priority")
    with w.scenario("queue-of-a-boot-hook") as seen:
        wait_for_consumers(f"{PREFIX}.boot")
        # This declares the queue with dramatiq_dead_message_ttl.
        broker.enqueue(say.message().copy(actor_name="booted", queue_name=f"{PREFIX}.boot"))
        seen["runs"] = wait("the actor", lambda: noted("booted"))
    with w.scenario("retries") as seen:
        app.fails.send("retries")
        seen.update(dead_letters=len(take(f"{PREFIX}.XQ", 1)), runs=len(noted("began retries")))
    with w.scenario("expected-error") as seen:
        app.expects.send()
        seen.update(dead_letters=len(take(f"{PREFIX}.XQ", 1)), runs=len(noted("began expects")))
        seen["warned"] = any("KeyError" in line and "WARN" in line.upper() for line in w.log().splitlines())
    with w.scenario("expiry") as seen:
        broker.enqueue(app.expires.message().copy(message_timestamp=1))
        seen.update(dead_letters=len(take(f"{PREFIX}.XQ", 1)), runs=len(noted("began expires")))
    with w.scenario("own-log-handlers") as seen:
        app.logs_itself.send()
        seen.update({stream: sorted(lines) for stream, lines in w.own_lines().items()})
    with w.scenario("pause") as seen:
        app.pauses.send()
        wait_for("paused")
        say.send("resumed")
        time.sleep(0.5)
        seen["runs_while_paused"] = len(noted("resumed"))
        open_gate("resume")
        seen["runs"] = wait("the actor", lambda: noted("resumed"))
    with w.scenario("flush-while-running") as seen:
        say.send_with_options(args=("delayed",), delay=2000)
        time.sleep(0.2)
        wait("the worker to take the message", lambda: length(f"{PREFIX}.DQ") == 0)
        broker.flush_all()
        seen["runs"] = wait("the delayed actor", lambda: noted("delayed"))
    with w.scenario("sighup") as seen:
        open_gate("release")
        app.asks_for_new_processes.send()
        seen["new_code"] = wait(
            "the new code", lambda: app.release.send() and time.sleep(0.3) or bool(noted("release 2"))
        )
    with w.scenario("sighup-new-queue") as seen:
        warning = f"the queue {PREFIX}.added was not declared"
        wait("a consumer or the warning", lambda: consumers(f"{PREFIX}.added") or warning in w.log())
        seen["consumed"] = consumers(f"{PREFIX}.added") > 0
    with w.scenario("shutdown-notification") as seen:
        say.send_with_options(args=("tomorrow",), delay=86_400_000)
        app.polite.send("never")
        wait_for("began polite")
        wait("the worker to take the message", lambda: length(f"{PREFIX}.DQ") == 0)
        seen.update(status=stop(w), ends=counted("polite"))
    with w.scenario("delayed-after-stop") as seen:
        seen["counts"] = broker.get_queue_message_counts(PREFIX)[1:]
    with w.scenario("hooks") as seen:
        seen.update(
            {name: [line.split()[-1] for line in noted(f"hook {name} ")] for name in ("logs_itself", "expires")}
        )
    with w.scenario("delayed-hooks") as seen:
        seen.update(counted("hook fails "))
    with w.scenario("default-log-format") as seen:
        seen["json"] = next(line for line in w.log().splitlines() if "Retries exceeded" in line).startswith("{")


@session
def delays(w):
    start(w, "-p", "1", "-t", "1")
    wait_for_consumers(f"{PREFIX}.DQ")
    say.send_with_options(args=("purged",), delay=200_000)
    with w.scenario("urgent-delay") as seen:
        say.send_with_options(args=("urgent",), delay=3000, broker_priority=9)
        for _ in range(300):
            app.backlog.send_with_options(broker_priority=5)
        wait_for("urgent")
        seen["passed"] = len(noted("backlog")) < 290
    with w.scenario("short-delay-after-stop") as seen:
        seen.update(status=stop(w), delayed=len(take(f"{PREFIX}.DQ", 1)))


@session
def topology(w):
    start(w, "-p", "1", "-t", "2")
    wait_for_consumers(f"{PREFIX}.second")
    app.fails.send("first")
    app.fails_elsewhere.send("second")
    alerts = [len(take(f"{PREFIX}{end}.alerts", 1)) for end in ("", ".second")]
    wait("the dead letter", lambda: length(f"{PREFIX}.XQ"))
    status = stop(w)
    with w.scenario("own-dead-letter-exchange") as seen:
        seen.update(status=status, alerts=alerts, dead_letters=length(f"{PREFIX}.XQ"), runs=counted("began"))
    with w.scenario("rejection-kept") as seen:
        seen["dead_letters"] = length(f"{PREFIX}.second.XQ")


@session
def encoder(w):
    start(w, "-p", "1", "-t", "1")
    publishing.send("blocking", "", "delayed")
    wait_for("began blocking")
    with w.scenario("delays-with-pickle") as seen:
        for _ in range(20):
            say.send_with_options(args=("tomorrow",), delay=86_400_000)
        time.sleep(0.2)
        wait("the worker to take the messages", lambda: length(f"{PREFIX}.DQ") == 0)
        time.sleep(1)  # give the messages time to reach the main queue, if the worker moves them
        seen["in_main_queue"] = length(PREFIX)
        open_gate("delayed")
        due = time.time() + 1
        say.send_with_options(args=("soon",), delay=1000)
        wait_for("soon")
        seen.update(early=time.time() < due, runs=noted("soon") + noted("tomorrow"))
    with w.scenario("slow-shutdown-hook") as seen:
        seen.update(status=stop(w), hook_ended=bool(noted("after_worker_shutdown")))


@session
def scaling(w):
    start(w, "-p", "3", "-t", "4")
    wait_for_consumers(PREFIX, 1 if PROGRAM else 3)
    for _ in range(9):
        app.polite.send("scaled")
    wait_for("began polite", times=9)
    for _ in range(40):
        app.sleeps.send()
    wait_for("slept", times=40)
    with w.scenario("scaling-down") as seen:
        open_gate("scaled")
        wait_for("polite", times=9)
        seen["ends"] = counted("polite")
    with w.scenario("killed") as seen:
        app.dies.send()
        if PROGRAM:
            wait_for("began dies", times=2)
            w.signal("SIGTERM")
        seen["failed"] = w.exit_status() != 0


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

    names = (
        "unconfirmed-child",
        "outage-retry",
        "outage-child",
        "outage-last-attempt",
        "outage-pipeline",
        "outage-callback",
    )
    wait_for(*(f"followed {name}" for name in names))
    say.send("last")
    wait_for("last")
    status = stop(w)
    for name in (*names, "outage-finished"):
        with w.scenario(name) as seen:
            seen.update(runs=len(noted(f"began {name}")), followers=len(noted(f"followed {name}")))
    with w.scenario("shutdown-after-outage") as seen:
        seen.update(status=status, queued=[length(PREFIX + end) for end in ("", ".DQ", ".XQ")])


main()
