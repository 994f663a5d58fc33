"""The program of the task that runs a driver in cluster mode.

It waits for the submitter's connection, receives the application, starts the driver and relays the
plugin's messages. Its argument is the digest of the submitter's token, because other users may see
a task's command.
"""

import asyncio
import os
import signal
import sys
from dataclasses import replace
from pathlib import Path

from schedulers.spark.driver_process import DriverProcess
from schedulers.spark.errors import SparkError
from schedulers.spark.installation import find_installation, find_java, require_installation
from schedulers.spark.messages import LINE_BYTES_MAX, presents_token, read_lines
from schedulers.spark.plugin import find_or_build_plugin
from schedulers.spark.upload import receive_upload

Connection = tuple[asyncio.StreamReader, asyncio.StreamWriter]


async def _accept_submitter(host: str, digest: str) -> Connection:
    accepted: asyncio.Future[Connection] = asyncio.get_running_loop().create_future()

    async def check(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if await presents_token(reader, digest) and not accepted.done():
            accepted.set_result((reader, writer))
        else:
            writer.close()

    server = await asyncio.start_server(check, host, int(os.environ["PORT0"]), limit=LINE_BYTES_MAX)
    try:
        return await accepted
    finally:
        server.close()


async def _run(digest: str) -> int:
    host = os.environ["QUORATE_AGENT_HOST"]
    installation, java = require_installation(find_installation()), find_java()
    reader, writer = await _accept_submitter(host, digest)
    directory = Path("application").absolute()
    directory.mkdir()
    os.chdir(directory)
    submission = await receive_upload(reader, directory)
    network = {
        "spark.driver.host": host,
        "spark.driver.port": os.environ["PORT1"],
        "spark.driver.blockManager.port": os.environ["PORT2"],
        "spark.ui.port": os.environ["PORT3"],
    }
    submission = replace(submission, overrides=submission.overrides | network)
    # The upload includes the plugin if the submitter has the same release of Spark.
    plugin = find_or_build_plugin(installation, java, directory)
    process = DriverProcess(installation.home, plugin, submission)
    driver = asyncio.create_task(process.run(writer.write))

    async def relay() -> None:
        async for line in read_lines(reader):
            process.send(line)
        sys.stderr.write("quorate: stopping the driver because `quorate spark-submit` is gone\n")
        driver.cancel()

    relaying = asyncio.create_task(relay())
    asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, driver.cancel)
    await asyncio.wait([driver])
    relaying.cancel()
    return 128 + signal.SIGTERM if driver.cancelled() else driver.result()


if __name__ == "__main__":
    try:
        sys.exit(asyncio.run(_run(sys.argv[1])))
    except (SparkError, OSError, EOFError) as error:
        sys.exit(f"quorate: on agent {os.environ['QUORATE_AGENT_ID']}: {error}")
