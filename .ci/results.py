"""Reads the NUnit results of .ci/run, which has one directory for each run of tests.

results.py DIR...    prints the summary, and fails on a failure or an unexpected skip
"""
import sys
from collections import Counter
from functools import reduce
from pathlib import Path
from xml.etree import ElementTree

HERE = Path(__file__).resolve().parent
LIBRARIES, SERVER, LONG = "Raft.Core.Tests", "Redis.Server.Tests", "Redis.Server.Tests.Long"
# The projects that must have tests in a run, if they are not the first two. Those of a subject may be in any.
PROJECTS = {"smoke": [LIBRARIES, LONG], "rest": [LIBRARIES, SERVER, LONG], "subject": []}


def read(directory, query):
    return [node for file in sorted(Path(directory).glob("*.xml")) for node in ElementTree.parse(file).iterfind(query)]


def fixture(node):
    return node.get("classname").rpartition(".")[2]


def is_skipped(case):
    return case.get("result") not in ("Passed", "Failed")


def merge(first, second):
    """Counts each test once: by its second result if it has one, unless it failed at first."""
    again = {case.get("fullname") for case in second}
    failed = {case.get("fullname") for case in first if case.get("result") == "Failed"}
    replaced = again - failed
    return ([case for case in first if case.get("fullname") not in replaced]
            + [case for case in second if case.get("fullname") not in failed])


def work_of(suite):
    """A fixture's own duration includes the time for which its NonParallelizable methods wait for all other tests."""
    waits = suite.find(".//test-case/properties/property[@name='ParallelScope']") is not None
    return sum(float(part.get("duration", 0)) for part in (suite.iter("test-case") if waits else [suite]))


def report(*directories):
    problems, seconds = [], Counter()
    for directory in directories:
        assemblies = read(directory, ".//test-suite[@type='Assembly']")
        passed = {suite.get("name") for suite in assemblies if suite.get("passed") != "0"}
        if not passed:
            problems.append(f"No test passed in {directory}.")
        problems += [f"No test of {project} passed in {directory}."
                     for project in PROJECTS.get(Path(directory).name, [LIBRARIES, SERVER])
                     if f"{project}.dll" not in passed]
        for suite in read(directory, ".//test-suite[@type='TestFixture']"):
            seconds[suite.get("fullname")] += work_of(suite)
            if suite.get("result") == "Failed" and suite.get("site") == "TearDown":
                problems.append(f"Failed in its teardown: {suite.get('fullname')}")

    lines = (HERE / "expected-skips.txt").read_text(encoding="utf-8-sig").splitlines()
    expected = {line.partition(":")[0] for line in lines if not line.startswith("#")}
    cases = reduce(merge, (read(directory, ".//test-case") for directory in directories))
    for case in cases:
        if case.get("result") == "Failed":
            problems.append(f"Failed: {case.get('fullname')}\n{case.findtext('failure/message', '')[:1000]}")
        elif is_skipped(case) and expected.isdisjoint([fixture(case), f"{fixture(case)}.{case.get('methodname')}"]):
            problems.append(f"Unexpected skip: {case.get('fullname')}: {case.findtext('reason/message')}")

    print("The slowest fixtures:")
    for name, duration in seconds.most_common(25):
        print(f"{duration:6.0f} s  {name}")
    counts = Counter(case.get("result") for case in cases)
    print("", *problems, sep="\n")
    print(f"{counts['Passed']} passed, {counts['Failed']} failed, {sum(map(is_skipped, cases))} skipped")
    return 1 if problems else 0


if __name__ == "__main__":
    sys.exit(report(*sys.argv[1:]))
