"""Builds the Debian guest, boots it in qemu, and runs commands in it."""

import fcntl
import hashlib
import os
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path
from typing import Optional

HERE = Path(__file__).parent
CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "magne-actors/machine"

KERNEL_OPTIONS = (
    "root=/dev/nvme0n1 rootwait rw panic=-1 console=ttyS0 systemd.journald.forward_to_console "
    # These save time. With norandmaps, qemu can reuse its translation of a library for the next process.
    "mitigations=off cryptomgr.notests init_on_alloc=0 norandmaps"
)

# After one of these messages, qemu pauses the guest for good, but does not exit.
KVM_FAILURES = (b"KVM internal error", b"KVM: entry failed", b"error: kvm run failed")


class Failure(Exception):
    """A step has failed."""


class GuestLost(Failure):
    """The guest no longer answers, so no further step can run."""


class QemuExited(GuestLost):
    """qemu has exited, or was killed because KVM had failed."""


def build_image(log: Path) -> Path:
    """Returns the directory with disk.img and vmlinuz. It builds them if the scripts that describe them have changed."""
    scripts = (HERE / "build-guest.sh").read_bytes() + (HERE / "serial-shell.sh").read_bytes()
    checksum = hashlib.sha256(scripts).hexdigest()
    complete = CACHE / "complete"
    CACHE.mkdir(parents=True, exist_ok=True)
    with open(CACHE / "lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if complete.exists() and complete.read_text() == checksum:
            return CACHE
        print(f"building the guest in {CACHE}; the log is {log}", flush=True)
        for name in ("complete", "disk.img", "vmlinuz"):
            (CACHE / name).unlink(missing_ok=True)
        sudo = [] if os.geteuid() == 0 else ["sudo"]
        with open(log, "w") as out:
            built = subprocess.run([*sudo, str(HERE / "build-guest.sh"), str(CACHE)], stdout=out, stderr=out)
        if built.returncode != 0:
            raise SystemExit(f"{log.read_text()[-2000:]}\ncould not build the guest: see {log}")
        complete.write_text(checksum)
    return CACHE


def kill_if_kvm_fails(qemu: "subprocess.Popen[bytes]") -> None:
    """Copies qemu's stderr to ours, until qemu exits or reports that KVM has failed."""
    assert qemu.stderr
    with qemu.stderr:
        for line in qemu.stderr:
            print(line.decode(errors="replace"), end="", file=sys.stderr, flush=True)
            if line.startswith(KVM_FAILURES):
                qemu.kill()
                return


class Guest:
    """A machine without a network device that runs on a copy of the image."""

    def __init__(self, image: Path, work: Path, deadline: float) -> None:
        self._kernel = image / "vmlinuz"
        self._work = work
        self._deadline = deadline
        self._qemu: Optional[subprocess.Popen[bytes]] = None
        self._use_kvm = os.access("/dev/kvm", os.R_OK | os.W_OK)
        subprocess.run(["cp", "--sparse=always", image / "disk.img", work / "disk.img"], check=True)
        # The files go behind the file system, because the kernel names two disks in a random order.
        self._image_size = (work / "disk.img").stat().st_size
        with open(work / "disk.img", "ab") as disk:
            disk.write((work / "files.tar").read_bytes())

    def boot(self) -> None:
        """Starts qemu, and waits until the guest takes commands. If KVM does not work, it boots again without KVM."""
        try:
            self._boot_once()
        except QemuExited:
            if not self._use_kvm:
                raise
            print("the guest could not boot with KVM", flush=True)
            self.cut_power()
            self._use_kvm = False
            self._boot_once()

    def _boot_once(self) -> None:
        print("booting the guest", "with KVM" if self._use_kvm else "without KVM", flush=True)
        self._serial, theirs = socket.socketpair()
        with theirs:
            self._qemu = subprocess.Popen(
                self._command(theirs.fileno()),
                cwd=self._work,
                stdin=subprocess.DEVNULL,
                stderr=subprocess.PIPE,
                pass_fds=[theirs.fileno()],
            )
        threading.Thread(target=kill_if_kvm_fails, args=[self._qemu]).start()
        self._answer()

    def _command(self, serial: int) -> list[str]:
        accelerator = "-accel kvm -cpu host" if self._use_kvm else "-accel tcg -cpu qemu64,+rdrand"
        # With cache=writeback, qemu passes on the guest's flushes. Killing it loses what is only in the guest's memory.
        options = f"""
            {accelerator} -m 1536 -nodefaults -nic none -display none -no-reboot
            -drive file=disk.img,format=raw,if=none,id=root,cache=writeback
            -device nvme,serial=guest,drive=root
            -chardev file,id=console,path=console.log,append=on -serial chardev:console
            -chardev socket,id=shell,fd={serial} -serial chardev:shell
        """
        return ["qemu-system-x86_64", *options.split(), "-kernel", str(self._kernel), "-append", KERNEL_OPTIONS]

    def unpack_files(self) -> None:
        """Unpacks work/files.tar in /root."""
        self.run(f"dd if=/dev/nvme0n1 bs=1M skip={self._image_size}B status=none | tar --no-same-owner -x")

    def cut_power(self) -> None:
        """Kills qemu, if it runs."""
        if self._qemu:
            self._qemu.kill()
            self._qemu.wait()
            self._qemu = None
            self._serial.close()

    def attempt(self, script: str) -> tuple[int, str]:
        """Runs a Bash script as root until a command fails. Returns its status, and its stdout and stderr together."""
        with open(self._work / "commands.log", "a") as log:
            print(f"{time.strftime('%T')} $ {script}", file=log, flush=True)
            self._serial.sendall(script.replace("\\", "\\\\").replace("\n", "\\n").encode() + b"\n")
            status, output = self._answer()
            print(f"{output}\n[status {status}]", file=log)
        return status, output

    def run(self, script: str) -> str:
        """Like attempt, but the script must succeed."""
        status, output = self.attempt(script)
        if status != 0:
            raise Failure(f"got status {status} from: {script}\n{output}")
        return output

    def _answer(self) -> tuple[int, str]:
        received = b""
        while b"\0" not in received or not received.endswith(b"\n"):
            self._serial.settimeout(max(self._deadline - time.monotonic(), 0.001))
            try:
                more = self._serial.recv(65536)
            except socket.timeout:
                raise GuestLost(f"the trial's time limit has passed\n{received.decode(errors='replace')}") from None
            if not more:
                raise QemuExited("qemu has exited")
            received += more
        output, _, status = received.decode(errors="replace").partition("\0")
        return int(status), output.strip()
