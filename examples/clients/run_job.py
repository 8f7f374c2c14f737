"""Runs a command as a Job, and prints each line once, also if servers die.

Usage: python3 run_job.py CREDENTIALS KEY PROGRAM [ARGUMENT...]
docs/use/grpc.md says how to get the credentials and the package `bosun`.
"""

import itertools
import json
import sys
import time
from pathlib import Path

import grpc
from bosun.api.v1.jobs_pb2 import JobCommand, JobResult, RunJobRequest
from bosun.api.v1.jobs_pb2_grpc import JobsStub


def run(credentials: Path, request: RunJobRequest) -> JobResult:
    login = json.loads(credentials.read_text())
    tls = grpc.ssl_channel_credentials(login["ca"].encode())
    token = [("authorization", "Bearer " + login["token"])]
    options = [
        ("grpc.ssl_target_name_override", login["serverName"]),
        # A machine that loses power does not close its connections.
        ("grpc.keepalive_time_ms", 10_000),
        ("grpc.http2.max_pings_without_data", 0),
    ]
    servers = itertools.cycle(login["servers"])
    while True:
        try:
            with grpc.secure_channel(next(servers), tls, options) as channel:
                for event in JobsStub(channel).Run(request, metadata=token):
                    request.cursor = event.cursor
                    print(event.output.text, end="", flush=True)
                    if event.HasField("gap"):
                        print(event.gap.message, file=sys.stderr)
                    if event.HasField("result"):
                        result: JobResult = event.result
                        return result
        except grpc.RpcError as error:
            if error.code() != grpc.StatusCode.UNAVAILABLE:
                raise
            print("trying again:", error.details(), file=sys.stderr)
            time.sleep(0.5)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    command = JobCommand(args=sys.argv[3:])
    ended = run(Path(sys.argv[1]), RunJobRequest(key=sys.argv[2], command=command))
    sys.exit(0 if ended.outcome == JobResult.COMPLETE else ended.message or 1)
