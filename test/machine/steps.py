"""The steps of the trial, in their order. Each one starts from the state that the previous one has left."""

import json
import re
import shlex
from typing import Any, Callable

from guest import HERE, Failure, Guest

STEPS: list[Callable[[Guest], None]] = []

SOCKET = "--socket /run/magne-actors/magne.sock"
CONFIG = "/etc/magne-actors/magne.yaml"
STATE = "/var/lib/magne-actors"
CGROUP = "/system.slice/magne-actors.service"


def step(function: Callable[[Guest], None]) -> Callable[[Guest], None]:
    STEPS.append(function)
    return function


def expect(what: str, got: object, want: object) -> None:
    if got != want:
        raise Failure(f"{what}: got {got!r}, want {want!r}")


def expect_text(output: str, want: str) -> None:
    if want not in output:
        raise Failure(f"got no {want!r} in:\n{output}")


def parse(text: str) -> Any:
    try:
        return json.loads(text)
    except ValueError:
        raise Failure(f"got no JSON: {text}") from None


def read_page(page: str) -> str:
    return (HERE / "../../docs" / page).read_text()


def documented(page: str, text: str) -> str:
    """Returns the one code block of a page in docs that contains text."""
    blocks = re.findall(r"^```[^\n]*\n(.*?)^```", read_page(page), re.M | re.S)
    found: list[str] = [block for block in blocks if text in block]
    expect(f"code blocks with {text!r} in docs/{page}", len(found), 1)
    return found[0]


def documented_line(page: str, text: str) -> str:
    return next(line for line in documented(page, text).splitlines() if text in line).removeprefix("sudo ")


def show(g: Guest, name: str) -> str:
    """Returns a property of the service."""
    return g.run(f"systemctl show --value --property {name} magne-actors")


def wait_until(g: Guest, condition: str) -> None:
    """Waits until a command succeeds. It gives up if the service has failed, because nothing would change then."""
    g.run(f"until {condition}; do ! systemctl is-failed magne-actors >/dev/null || exit; sleep 2; done")


def wait_for_restart(g: Guest, old_pid: str) -> None:
    state = "systemctl show --property MainPID,SubState magne-actors | xargs"
    wait_until(g, f"{state} | grep SubState=running | grep -vw MainPID={old_pid}")


def journal(g: Guest, options: str = "") -> str:
    """Returns what the latest run of the service has logged."""
    return g.run(
        f"journalctl --sync; journalctl --output cat {options} _SYSTEMD_INVOCATION_ID={show(g, 'InvocationID')}"
    )


def override(g: Guest, text: str) -> None:
    g.run(f"systemctl edit --stdin magne-actors <<<{shlex.quote(text)}")


def configure(g: Guest, text: str) -> None:
    g.run(f"echo 'version: 1' >{CONFIG}; cat >>{CONFIG} <<<{shlex.quote(text)}")


def oneshot(setting: str = "") -> str:
    """Returns a pool in YAML, with one more setting of its process."""
    return f"{{mode: oneshot, process: {{command: [bash, oneshot.sh], cwd: /srv/shop/current, {setting}}}}}"


def describe(g: Guest, queue: str) -> Any:
    """Runs a job, and returns what it says about its process."""
    return parse(g.run(f"magne-actors publish {SOCKET} --queue {queue} --wait describe"))


def as_user(user: str, command: str) -> str:
    return f"cd /srv/shop/current; setpriv --reuid {user} --regid {user} --clear-groups {command}"


def expect_own_cgroup(process: Any) -> None:
    if not re.fullmatch(rf"{CGROUP}/magne-\w+\.\d+", process["cgroup"]) or process["members"] != [process["pid"]]:
        raise Failure(f"the worker is not in a cgroup of its own: {process}")


def start_job(g: Guest, group: str) -> None:
    """Starts a job that runs until finish_job."""
    g.run(f"magne-actors publish {SOCKET} --queue work hold {group} 1")
    wait_until(g, f"test -s {STATE}/{group}.started")


def finish_job_during_shutdown(g: Guest, group: str) -> None:
    wait_until(g, "systemctl show --property ActiveState magne-actors | grep =deactivating")
    g.run(f"sleep 3; touch /srv/shop/{group}.go")  # a job that the shutdown interrupts has ended by then


def expect_one_run(g: Guest, group: str) -> None:
    expect("starts and ends of the job", g.run(f"cat {STATE}/{group}.started {STATE}/{group}.finished"), "1\n1")


def expect_memory_limit(g: Guest) -> None:
    pid = show(g, "MainPID")
    status, output = g.attempt(f"magne-actors publish {SOCKET} --queue limited --wait allocate")
    expect(f"the job has failed ({output})", status != 0, True)
    expect_text(journal(g), "out of memory (cgroup)")
    expect_own_cgroup(describe(g, "limited"))
    expect("the instance's PID", show(g, "MainPID"), pid)


@step
def boot_without_a_network_device(g: Guest) -> None:
    g.boot()
    expect("the state of systemd", g.attempt("systemctl is-system-running --wait")[1], "running")
    expect("network devices", g.run("ls /sys/class/net"), "lo")
    g.unpack_files()


@step
def install_the_package(g: Guest) -> None:
    g.run(documented_line("install.md", "apt install"))
    expect("the service", show(g, "ActiveState"), "inactive")


@step
def systemd_accepts_the_unit_and_its_sandbox(g: Guest) -> None:
    expect("systemd-analyze verify", g.run("systemd-analyze verify --man=no magne-actors.service"), "")
    g.run("systemd-analyze security --threshold=25 magne-actors.service | tail -n 1")


@step
def install_the_sdk_in_a_virtual_environment(g: Guest) -> None:
    # As in the README, the SDK comes from pip, and the program is put beside it.
    g.run("""
        install -m 644 shop/*.* /srv/shop/releases/1
        cp -R shop/node_modules /srv/shop/releases/1
        ln -s releases/1 /srv/shop/current
        /srv/shop/current/.venv/bin/pip install --no-index dist/*.whl
        ln /usr/bin/magne-actors /srv/shop/current/.venv/bin
    """)


@step
def run_a_python_job_with_the_steps_of_the_manual(g: Guest) -> None:
    override(g, documented("deploy.md", "WorkingDirectory="))
    g.run(documented("deploy.md", "systemctl enable"))
    process = parse(g.run(as_user("www-data", ".venv/bin/python tasks.py")))
    expect_text(process["prefix"], "/.venv")
    expect_own_cgroup(process)
    expect("controllers", g.run(f"cat /sys/fs/cgroup{CGROUP}/cgroup.subtree_control"), "cpu memory pids")
    expect("warnings about cgroups", "cgroup" in journal(g, "--priority warning"), False)


@step
def deploy_new_code_with_worker_restart(g: Guest) -> None:
    pid = show(g, "MainPID")
    g.run("cp -al /srv/shop/releases/1 /srv/shop/releases/2")
    g.run(documented_line("deploy.md", "ln -s releases/2"))
    g.run(documented_line("deploy.md", "worker restart --socket"))
    process = describe(g, "work")
    expect("the release", process["release"], "2")
    expect_own_cgroup(process)
    expect("the instance's PID", show(g, "MainPID"), pid)


@step
def status_finds_the_service_and_stop_does_not(g: Guest) -> None:
    pid = int(show(g, "MainPID"))
    for directory in ("/root", "/srv/shop/current"):
        status = parse(g.run(f"cd {directory}; magne-actors status -o json 2>/dev/null"))
        expect(f"the PID in {directory}", status["pid"], pid)
    expect("status in another project", g.attempt("cd /root/shop; magne-actors status")[0], 3)
    code, output = g.attempt("magne-actors stop")
    expect("the exit status of stop", code, 3)
    expect_text(output, SOCKET)
    expect_text(g.attempt("cd /; setpriv --reuid nobody magne-actors status")[1], "sudo")


@step
def stop_waits_for_a_running_job(g: Guest) -> None:
    start_job(g, "stop")
    g.run("systemctl stop --no-block magne-actors")
    finish_job_during_shutdown(g, "stop")
    g.run("systemctl stop magne-actors")
    expect("the result", show(g, "Result"), "success")
    expect_one_run(g, "stop")
    expect("errors", g.run("journalctl --sync; journalctl --quiet --priority err --unit magne-actors"), "")
    g.run("systemctl start magne-actors")


@step
def confirmed_jobs_survive_a_power_cut(g: Guest) -> None:
    # Without background writeback, only what a program has synced reaches the disk. The control file proves that.
    g.run(f"""
        echo synced >control
        sync
        echo 0 >/proc/sys/vm/dirty_writeback_centisecs
        echo cached | dd of=control conv=notrunc status=none
        seq -f '["cut", %g]' 100 | magne-actors publish {SOCKET} --queue work --from - hold
    """)
    g.cut_power()
    g.boot()
    expect("the control file", g.run("cat control"), "synced")
    g.run("touch /srv/shop/cut.go")
    wait_until(g, f"sort -u {STATE}/cut.finished | wc -l | grep -x 100")
    expect_own_cgroup(describe(g, "work"))


@step
def a_backup_as_root_can_be_restored(g: Guest) -> None:
    start_job(g, "backup")
    g.run(f"{documented_line('deploy.md', 'magne-actors backup')} {SOCKET}")
    g.run(f"touch /srv/shop/backup.go; systemctl stop magne-actors; rm {STATE}/backup.finished")
    chown = re.findall("`(chown -R --reference.*?)`", read_page("deploy.md"))[0]
    restore = documented("deploy.md", "mv magne-data") + chown
    restore = restore.replace("/var/lib/shop", STATE).replace("magne-data", "broker")
    g.run(re.sub(r"/var/backups/[\w-]+", "/var/backups/shop-*", restore))
    g.run("systemctl start magne-actors")
    wait_until(g, f"test -s {STATE}/backup.finished")  # the job was running during the backup, so it runs again


@step
def python_node_and_oneshot_workers_have_their_own_cgroups(g: Guest) -> None:
    g.run(f"systemctl revert magne-actors; sed -i '/^pools:/,$d' {CONFIG}; cat shop/pools.yaml >>{CONFIG}")
    g.run("systemctl restart magne-actors")
    for queue in ("work", "node", "once", "limited"):
        expect_own_cgroup(describe(g, queue))


@step
def another_user_is_refused_and_the_line_in_the_error_admits_it(g: Guest) -> None:
    send = """.venv/bin/python -c 'import tasks; print(tasks.jobs.call(tasks.describe)["prefix"])'"""
    line = "MAGNE_BROKER_EMBEDDED_LOCAL_USERS=[33]"
    status, output = g.attempt(as_user("www-data", send))
    expect("the send has failed", status != 0, True)
    expect_text(output, line)
    override(g, f"[Service]\nEnvironment={line}")
    g.run("systemctl restart magne-actors")
    expect_text(g.run(as_user("www-data", send)), "/.venv")
    expect_text(g.attempt(as_user("daemon", send))[1], "To admit uid 1,")


@step
def the_broker_finds_the_user_of_an_ipv6_socket(g: Guest) -> None:
    g.run("systemd-run --unit ipv6 --uid www-data magne-actors broker --dir /tmp/ipv6 --listen '[::1]:5674'")
    wait_until(g, "test -S /tmp/ipv6/broker.sock")
    # Java connects to an IPv4 address with an IPv6 socket.
    for address in ("'::ffff:127.0.0.1', 5672", "'::1', 5674"):
        connect = f'python3 -c "import pika; pika.BlockingConnection(pika.ConnectionParameters({address})).close()"'
        g.run(as_user("www-data", connect))
        expect_text(g.attempt(as_user("daemon", connect))[1], "To admit uid 1,")
    g.run("systemctl stop ipv6; systemctl revert magne-actors; systemctl restart magne-actors")


@step
def reload_applies_a_good_file(g: Guest) -> None:
    g.run(f"echo '  added: {{tasks: {{hello: {{builtin: echo}}}}}}' >>{CONFIG}; systemctl reload magne-actors")
    status = parse(g.run(f"magne-actors status -c {CONFIG} -o json"))
    expect("the new pool runs", "added" in [pool["pool"] for pool in status["pools"]], True)


@step
def reload_refuses_a_bad_file_with_an_error_in_the_journal(g: Guest) -> None:
    pid = show(g, "MainPID")
    g.run(
        f"cp {CONFIG} good.yaml; echo 'misspelled: 1' >>{CONFIG}; systemctl reload magne-actors; cp good.yaml {CONFIG}"
    )
    wait_until(g, "journalctl --unit magne-actors --grep misspelled")
    errors = journal(g, "--priority err")
    expect_text(errors, "misspelled")
    expect("levels of the errors", {parse(line)["level"] for line in errors.splitlines()}, {"ERROR"})
    expect_own_cgroup(describe(g, "once"))
    expect("the instance's PID", show(g, "MainPID"), pid)


@step
def the_kernel_kills_only_the_worker_over_its_memory_limit(g: Guest) -> None:
    expect_memory_limit(g)


@step
def an_upgrade_restarts_the_service_and_keeps_its_job_and_file(g: Guest) -> None:
    pid = show(g, "MainPID")
    start_job(g, "upgrade")
    g.run("dpkg --install next.deb")
    finish_job_during_shutdown(g, "upgrade")
    wait_for_restart(g, pid)
    expect_own_cgroup(describe(g, "work"))
    expect_one_run(g, "upgrade")
    g.run(f"cmp good.yaml {CONFIG}")


@step
def the_watchdog_restarts_a_frozen_instance(g: Guest) -> None:
    pid = show(g, "MainPID")
    expect("restarts so far", show(g, "NRestarts"), "0")
    g.run(f"kill -STOP {pid}")
    wait_for_restart(g, pid)
    expect_own_cgroup(describe(g, "once"))


@step
def a_unit_with_delegate_and_restrict_namespaces_runs_its_workers(g: Guest) -> None:
    override(g, "[Service]\nDelegate=yes\nRestrictNamespaces=yes")
    g.run("systemctl restart magne-actors")
    for queue in ("work", "node", "once"):
        expect(f"the cgroup of {queue}", describe(g, queue)["cgroup"], f"{CGROUP}/magne-main")
    expect_memory_limit(g)
    warnings = journal(g, "--priority warning")
    for loss in ("run without one", "moved there"):
        expect(f"warnings with {loss!r}", warnings.count(loss), 1)
    g.run("systemctl revert magne-actors")


@step
def replicas_put_their_workers_into_cgroups(g: Guest) -> None:
    configure(g, f"processes: 2\npools: {{limited: {oneshot('cgroup: {memory_max: 32MiB}')}}}")
    g.run("systemctl restart magne-actors")
    expect_memory_limit(g)


@step
def a_credential_holds_the_url_of_the_broker(g: Guest) -> None:
    g.run("""
        systemd-run --unit broker --service-type exec --setenv MAGNE_BROKER_EMBEDDED_PASSWORD=secret \\
            magne-actors broker --dir /root/broker --listen 127.0.0.1:5673
        install -m 600 <(echo amqp://magne:secret@127.0.0.1:5673/) /etc/magne-actors/amqp-url
    """)
    broker = re.findall('`(broker: {url: "file:/run/cred.*?)`', read_page("reference/deploy.md"))[0]
    configure(g, f"{broker}\npools: {{once: {oneshot()}}}")
    override(g, documented("reference/deploy.md", "LoadCredential="))
    g.run("systemctl restart magne-actors")
    expect_own_cgroup(describe(g, "once"))
    g.run("systemctl stop magne-actors; systemctl stop broker")


@step
def a_pool_runs_as_another_user(g: Guest) -> None:
    row = re.findall(r"^\| a pool has `process.user` (.*)", read_page("reference/deploy.md"), re.M)[0]
    override(g, "\n".join(["[Service]", *re.findall("`(.*?)`", row)]))
    configure(g, f"pools: {{once: {oneshot('user: nobody')}}}")
    g.run("systemctl restart magne-actors")
    process = describe(g, "once")
    expect("the worker's user", process["uid"], 65534)
    expect_own_cgroup(process)


@step
def a_wrong_configuration_is_reported_and_not_restarted(g: Guest) -> None:
    g.run(f"cp {CONFIG} good.yaml; echo 'unknown: 1' >>{CONFIG}")
    expect("the start has failed", g.attempt("systemctl restart magne-actors")[0] != 0, True)
    expect("the service", show(g, "SubState"), "failed")
    expect_text(g.run("journalctl --sync; journalctl --priority err --identifier magne-actors --lines 3"), "unknown")
    g.run(f"cp good.yaml {CONFIG}; systemctl start magne-actors")


@step
def a_program_that_cannot_be_imported_keeps_the_service_starting(g: Guest) -> None:
    program = "/srv/shop/current/broken.py"
    g.run(f"systemctl revert magne-actors; install -m 644 <(echo 'import not_installed') {program}")
    override(g, "[Service]\nEnvironment=PATH=/srv/shop/current/.venv/bin:/usr/bin")
    configure(g, "pools: {work: {program: 'broken:worker', process: {cwd: /srv/shop/current}}}")
    g.run("systemctl stop magne-actors; systemctl start --no-block magne-actors")
    wait_until(g, "systemctl show --property StatusText magne-actors | grep 'parked: work'")
    expect_text(journal(g), "not_installed")
    expect("the service", show(g, "ActiveState"), "activating")
    g.run(f"cp /srv/shop/current/tasks.py {program}")
    wait_until(g, "systemctl is-active magne-actors")  # the pool retries by itself
    expect_own_cgroup(describe(g, "work"))


@step
def purging_the_package_stops_the_service_and_keeps_its_data(g: Guest) -> None:
    g.run("dpkg --purge magne-actors")
    expect("the service", show(g, "ActiveState"), "inactive")
    g.run(f"test -d {STATE}/broker")
