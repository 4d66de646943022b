"""Machines that can lose their power or their network.

Each is a network namespace, and none has a route to the outside.
"""

import asyncio
import os
import signal
import subprocess
from contextlib import suppress
from pathlib import Path

from tests.support.chaos.servers import ROOT

# Every process inside ends with `unshare`. The shell is the first process there, and collects the orphans.
APART = (
    "unshare",
    "--net",
    "--mount",
    "--ipc",
    "--pid",
    "--mount-proc",
    "--kill-child",
    "sh",
    "-c",
    '"$@"; exit',
    "sh",
)
STORE = "store"
"""A name with the addresses of all machines."""
UNUSED_MAC = "02:00:00:00:00:ff"


def ip(words: str) -> str:
    return subprocess.run(["ip", *words.split()], check=True, stdout=subprocess.PIPE, text=True).stdout


class Machine:
    """Neighbours are permanent, so a lost machine is silent, as behind a router.

    Otherwise ARP would soon report it.
    """

    def __init__(self, number: int, data: Path, logs: Path) -> None:
        self.name = f"m{number}"
        self.ip = f"198.51.100.{10 + number}"
        self.mac = f"02:00:00:00:00:1{number}"
        self.folder = data / self.name
        self.folder.mkdir()
        self.others: list[Machine] = []
        self.programs: dict[str, subprocess.Popen[bytes]] = {}
        self._logs = logs

    def switch_on(self) -> None:
        ip(f"netns add {self.name}")
        ip(f"link add name {self.name} type veth peer name lan address {self.mac} netns {self.name}")
        ip(f"link set {self.name} master lan up")
        for words in ("link set lo up", f"addr add {self.ip}/24 dev lan", "link set lan up"):
            ip(f"-n {self.name} {words}")
        ip(f"neigh replace {self.ip} lladdr {self.mac} dev lan nud permanent")
        for other in self.others:
            self._send(other, to=other.mac)

    def switch_off(self) -> None:
        """The link goes first, so that nobody sees a connection end."""
        ip(f"link delete {self.name}")
        while processes := ip(f"netns pids {self.name}").split():
            for process in processes:
                with suppress(ProcessLookupError):
                    os.kill(int(process), signal.SIGKILL)
        while self.programs:
            self.programs.popitem()[1].wait()
        ip(f"netns delete {self.name}")

    def cut_off(self) -> None:
        """Drops all packets between it and the other machines.

        Clients still reach it.
        """
        for other in self.others:
            self._send(other, to=UNUSED_MAC)
            other._send(self, to=UNUSED_MAC)

    def reconnect(self) -> None:
        for other in self.others:
            self._send(other, to=other.mac)
            other._send(self, to=self.mac)

    def _send(self, other: Machine, to: str) -> None:
        ip(f"-n {self.name} neigh replace {other.ip} lladdr {to} dev lan nud permanent")

    def start(self, name: str, *command: str, **environment: str) -> None:
        with (self._logs / f"{name}-{self.name}.log").open("a") as log:
            self.programs[name] = self._spawn(command, environment, stdout=log, stderr=log)

    async def run(self, *command: str, **environment: str) -> str:
        """Returns the output of a command that has to succeed."""
        process = self._spawn(command, environment, stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        output, errors = await asyncio.to_thread(process.communicate, timeout=180)
        assert process.returncode == 0, f"{command} failed on {self.name}: {(output + errors).decode()}"
        return output.decode().strip()

    def _spawn(
        self, command: tuple[str, ...], environment: dict[str, str], **streams: object
    ) -> subprocess.Popen[bytes]:
        usual = {
            name: os.environ[name] for name in ("PATH", "AWS_EC2_METADATA_DISABLED", "RESOLV_MULTI", "LANG", "TMPDIR")
        }
        return subprocess.Popen(
            ["nsenter", f"--net=/run/netns/{self.name}", *command],
            env=usual | {"HOME": str(self.folder), "PYTHONPATH": str(ROOT)} | environment,
            cwd=self.folder,
            stdin=subprocess.DEVNULL,
            start_new_session=True,
            **streams,
        )


def make_machines(count: int, data: Path, logs: Path) -> list[Machine]:
    """Returns machines that are switched on, and run nothing yet.

    The caller is on their network too.
    """
    if os.getppid() != 1 or ip("-brief address show up"):
        raise SystemExit(
            "This changes the network and /etc/hosts, so it needs namespaces of its own. "
            "Use scripts/chaos --machines 3."
        )
    machines = [Machine(number, data, logs) for number in range(1, count + 1)]
    names = "".join(f"{each.ip} {each.name}\n{each.ip} {STORE}\n" for each in machines)
    (data / "hosts").write_text(f"127.0.0.1 localhost {os.uname().nodename}\n{names}")
    for words in (
        ("--bind", data / "hosts", "/etc/hosts"),
        ("-t", "tmpfs", "run", "/run"),
        ("-t", "tmpfs", "shm", "/dev/shm"),
    ):
        subprocess.run(["mount", "--no-mtab", *words], check=True)
    ip("link set lo up")
    ip("link add name lan address 02:00:00:00:00:10 up type bridge")
    ip("addr add 198.51.100.10/24 dev lan")
    for machine in machines:
        machine.others = [other for other in machines if other is not machine]
        machine.switch_on()
    return machines
