"""Quorate or Apache Kafka on a simulated cloud disk, optionally with a delay between the servers."""

import asyncio
import mmap
import os
import threading
import time
from contextlib import ExitStack, suppress
from functools import partial
from pathlib import Path
from unittest.mock import patch

from harness.apache_kafka import ApacheKafka
from harness.cluster import LocalCluster
from harness.ports import HOST
from harness.processes import output_of
from harness.settings import bench_directory

SOURCES = Path(__file__).resolve().with_name("sweep")
DETOUR_HOST, ONE_WAY_SECONDS, DELAYED_READS_MAX = "127.0.0.2", 0.001, 64


class KafkaWithTls(ApacheKafka):
    def properties(self, number: int, port: int, directory: Path) -> list[str]:
        lines = super().properties(number, port, directory)
        return [line + f",SSL://{HOST}:{port + 200}" * line.startswith("listeners=") for line in lines]


class System:
    """Three servers, which stop when the stack is closed. `name` is `kafka` or a directory with Quorate's programs."""

    def __init__(self, name: str, kept: Path, stack: ExitStack, is_distant: bool) -> None:
        self.work = work = stack.enter_context(bench_directory())
        self.is_kafka, self.certificate, key, both = name == "kafka", work / "cert.pem", work / "key.pem", work / "both.pem"
        request = f"openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=sweep -addext subjectAltName=IP:{HOST}"
        output_of(*request.split(), "-addext", "basicConstraints=CA:FALSE", "-keyout", key, "-out", self.certificate)
        both.write_text(key.read_text() + self.certificate.read_text())
        output_of("cc", "-O2", "-shared", "-fPIC", "-o", work / "cloud.so", SOURCES / "cloud.c")
        with open(work / "control", "w+b") as control:
            control.truncate(16)
            self.control = memoryview(mmap.mmap(control.fileno(), 0)).cast("Q")
        variables = {"LD_PRELOAD": str(work / "cloud.so"), "SWEEP_CONTROL": str(work / "control")}
        # With Kafka's own intervals, the disk would need space for six more minutes of records.
        settings = ["log.retention.check.interval.ms=10000", "log.segment.delete.delay.ms=1000"]
        settings += ["ssl.keystore.type=PEM", f"ssl.keystore.location={both}"]
        settings += ["listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT"]
        with patch.dict(os.environ, variables | ({"SWEEP_DETOUR": "1"} if is_distant else {})):
            self.cluster = KafkaWithTls(kept, work, settings) if self.is_kafka else LocalCluster(Path(name).resolve(), work)
            if isinstance(self.cluster, LocalCluster):
                self.cluster.environment |= {"QUORATE_TLS__CERT": str(self.certificate), "QUORATE_TLS__KEY": str(key)}
            ports = [port + offset for port in self.cluster.ports for offset in (0, 100, 200)]
            if is_distant:
                threading.Thread(target=asyncio.run, args=[delay(ports)], daemon=True).start()
            stack.callback(self.cluster.stop)
            self.cluster.start()

    def servers(self, has_tls: bool = False) -> str:
        return ",".join(f"{HOST}:{port + 200 * (has_tls and self.is_kafka)}" for port in self.cluster.ports)

    def set_sync_delay(self, milliseconds: int) -> None:
        self.control[0] = milliseconds * 1000

    def disk_counters(self) -> tuple[int, int, int]:
        """Flushes the page cache. Returns the servers' syncs, and the write operations and written bytes of the whole device."""
        os.sync()
        device = self.work.stat().st_dev
        fields = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat").read_text().split()
        return self.control[1], int(fields[4]), int(fields[6]) * 512


async def delay(ports: list[int]) -> None:
    """Forwards connections from DETOUR_HOST to the same ports of HOST, and delays both directions."""

    async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        delayed: asyncio.Queue[tuple[float, bytes]] = asyncio.Queue(DELAYED_READS_MAX)

        async def receive() -> None:
            with suppress(OSError):
                while data := await reader.read(1 << 20):
                    await delayed.put((time.monotonic() + ONE_WAY_SECONDS, data))
            await delayed.put((0, b""))

        receiving = asyncio.create_task(receive())
        with suppress(OSError):
            while (item := await delayed.get())[1]:
                await asyncio.sleep(item[0] - time.monotonic())
                writer.write(item[1])
                await writer.drain()
        receiving.cancel()
        writer.close()

    async def serve(port: int, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            responses, requests = await asyncio.open_connection(HOST, port, limit=1 << 20)
            await asyncio.gather(copy(reader, requests), copy(responses, writer))
        writer.close()

    servers = [await asyncio.start_server(partial(serve, port), DETOUR_HOST, port, limit=1 << 20) for port in ports]
    await asyncio.gather(*(server.serve_forever() for server in servers))
