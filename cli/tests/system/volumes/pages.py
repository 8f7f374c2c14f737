"""Writes a counter through mmap to each page of a file in turn, and never syncs. At its start, it checks that the file is of one instant."""

import itertools
import mmap
import os
import sys
import time

BYTES = 16 << 20

file = os.open("/data/pages", os.O_RDWR | os.O_CREAT, 0o600)
os.ftruncate(file, BYTES)
counters = memoryview(mmap.mmap(file, BYTES)).cast("Q")[:: mmap.PAGESIZE // 8]
found = list(counters)
if found != sorted(found, reverse=True) or found[0] - found[-1] > 1:
    sys.exit(f"torn: the pages have {len(set(found))} different counters")
print(f"intact {found[0]}", flush=True)
for counter in itertools.count(found[0]):
    for page in range(len(counters)):
        counters[page] = counter
    # A copy takes several times as long, so it is still torn without a freeze.
    time.sleep(0.002)
