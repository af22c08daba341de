"""The CPU time, memory and disk writes of running processes. Linux only."""

import time
from collections.abc import Iterable
from pathlib import Path


def cpu_seconds(pids: Iterable[int]) -> float:
    """Returns the CPU time of these processes in nanosecond resolution, including threads that have ended."""
    # The encoding of clock_getcpuclockid(3) on Linux.
    return sum(time.clock_gettime(~pid << 3 | 2) for pid in pids)


def thread_cpu_seconds(pid: int, prefix: str) -> list[float]:
    """Returns the CPU time of each thread of a process whose name has this prefix."""
    threads = [thread for thread in Path(f"/proc/{pid}/task").iterdir() if (thread / "comm").read_text().startswith(prefix)]
    return [int((thread / "schedstat").read_text().split()[0]) / 1e9 for thread in threads]


def memory_bytes(pid: int, field: str = "VmRSS") -> int:
    """Returns a field of proc_pid_status(5): VmRSS is the resident memory, VmHWM its peak, and RssAnon the part that is not files."""
    return 1024 * _field(pid, "status", field)


def memory_mib(pid: int, field: str = "VmRSS") -> float:
    return memory_bytes(pid, field) / (1 << 20)


def written_bytes(pids: Iterable[int]) -> int:
    """Returns the bytes that these processes have sent to storage devices."""
    return sum(_field(pid, "io", "write_bytes") for pid in pids)


def _field(pid: int, file: str, name: str) -> int:
    return int(Path(f"/proc/{pid}/{file}").read_text().split(f"\n{name}:")[1].split()[0])
