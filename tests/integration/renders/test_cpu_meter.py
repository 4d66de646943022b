"""A render process's CPU time is measured from outside."""

import subprocess
import sys

import pytest

from common.runtime.cpu_meter import cpu_meter, metered

WORKS_AND_SLEEPS = """
import time
print(flush=True)
input()
began = time.process_time()
while time.process_time() < began + 0.05:
    pass
time.sleep(0.3)
print(flush=True)
input()
"""


@pytest.mark.skipif(sys.platform != "linux", reason="other systems count the elapsed time")
def test_the_work_of_the_other_process_counts_and_not_its_start_or_its_sleep():
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "bufsize": 0}
    with subprocess.Popen([sys.executable, "-c", WORKS_AND_SLEEPS], **pipes) as child, cpu_meter() as spent:
        child.stdout.readline()
        with metered(child.pid, max_seconds=10):
            child.stdin.write(b"\n")
            child.stdout.readline()
        child.stdin.write(b"\n")

    assert spent == [pytest.approx(0.05, abs=0.02)]
