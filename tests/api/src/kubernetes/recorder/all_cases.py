"""Records all cases. Usage: all_cases.py ADDRESS AUTHORITY TOKEN > LINES"""

import sys

import field_cases
import request_cases
from recorder import NAMESPACE, Recorder, manifest, path_of

recorder = Recorder(sys.argv[1], sys.argv[2], sys.argv[3], sys.stdout)
recorder.group = "start"
recorder.must("POST", path_of("Namespace"), manifest("Namespace", NAMESPACE))
schema = field_cases.Schema(recorder)
field_cases.record(recorder, schema)
request_cases.record(recorder, schema)
