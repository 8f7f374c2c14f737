"""Plays all scenarios, and prints each one as a line of JSON. `record` calls it with the address, the certificate and a token."""

import concurrent.futures
import json
import sys
import time

import kubelet
from recorder import Json, Recorder
from scenario_recorder import Cluster
from scenarios import SCENARIOS

SCENARIOS_AT_ONCE = 6


def connect() -> Recorder:
    return Recorder(sys.argv[1], sys.argv[2], sys.argv[3], sys.stdout)


def play(number: int) -> Json:
    scenario, kinds = SCENARIOS[number]
    cluster = Cluster(connect(), f"scenario-{number:03}", kinds)
    scenario(cluster)
    return {"name": scenario.__name__, "steps": cluster.finish()}


api = connect()
kubelet.register_nodes(api)
with concurrent.futures.ThreadPoolExecutor(SCENARIOS_AT_ONCE) as pool:
    plays = [pool.submit(play, number) for number in range(len(SCENARIOS))]
    while not all(each.done() for each in plays):
        kubelet.report_pods(api)
        time.sleep(0.3)
for each in plays:
    print(json.dumps(each.result(), separators=(",", ":")))
