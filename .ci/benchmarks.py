"""Runs the nightly benchmarks, adds their results to a history, and prints the trend and the tables as Markdown.

benchmarks.py HISTORY NAME BENCHMARKS LIBRARY_BENCHMARK

The results go to the folder HISTORY/NAME, and names must sort by time. A missed goal is a result. The exit code is 1
only if a benchmark has crashed, or if the cluster's throughput has regressed against the earlier runs.
"""
import json
import re
import shutil
import statistics
import subprocess
import sys
from pathlib import Path

RUNS_KEPT = 90
RUNS_SHOWN = 10
RUNS_COMPARED = 7
LIMIT_SECONDS = 30 * 60
MISSED = 2  # a goal, or for "cluster" the recorded ratios


def ratios_of(run):
    try:
        return {load["name"]: load["ratio"] for load in json.loads((run / "cluster.json").read_bytes())["loads"]}
    except (OSError, ValueError):
        return {}  # that run has crashed


def write_reference(earlier, path):
    """The published ratios are of another machine, so the reference is the median of the latest runs here."""
    runs = [ratios for ratios in map(ratios_of, earlier) if ratios][-RUNS_COMPARED:]
    loads = [{"name": name, "ratio": statistics.median(run[name] for run in runs if name in run)}
             for name in sorted(set().union(*runs))]
    path.write_text(json.dumps({"loads": loads}), encoding="utf-8")


def measure(command, log):
    with log.open("wb") as output:
        try:
            code = subprocess.run(command, stdout=output, timeout=LIMIT_SECONDS, check=False).returncode
        except subprocess.TimeoutExpired:
            code = 124
    print(log.read_text(encoding="utf-8"), file=sys.stderr, flush=True)
    return code


def goals_of(log):
    found = re.search(r"^Goals met: (.*)", log.read_text(encoding="utf-8"), re.MULTILINE) if log.exists() else None
    return found[1] if found else ""


def row(cells):
    return f"| {' | '.join(cells)} |"


def print_trend(runs, titles):
    ratios = [ratios_of(run) for run in runs]
    print("## Trend\n\nThe loads show the throughput of three nodes as a fraction of one redis-server's.\n")
    print(row(["", *(run.name for run in runs)]))
    print("|---" * (len(runs) + 1) + "|")
    for load in dict.fromkeys(name for run in ratios for name in run):
        print(row([load, *(f"{run[load]:.2f}" if load in run else "" for run in ratios)]))
    for name, title in titles.items():
        goals = [goals_of(run / f"{name}.txt") for run in runs]
        if any(goals):
            print(row([f"{title}: goals met", *goals]))


def print_result(title, log):
    text = log.read_text(encoding="utf-8")
    tables = re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE)
    print(f"\n## {title}\n")
    print("\n".join(tables) if tables else f"```\n{text}```")


def main(history, name, benchmarks, library):
    run = Path(history) / name
    run.mkdir(parents=True, exist_ok=True)
    earlier = sorted(path for path in Path(history).iterdir() if path.is_dir() and path != run)
    write_reference(earlier, run / "reference.json")
    plan = [
        ("cluster", "Throughput", [benchmarks, "cluster", "--rounds=3", f"--recorded={run / 'reference.json'}",
                                   f"--output={run / 'cluster.json'}"]),
        *((f"round-trips{option}", f"Round trips, {option}", [benchmarks, "round-trips", option])
          for option in ["--link=40", "--link=2", "--link=1", "--nodes=5"]),
        ("workloads", "Workloads", [benchmarks, "workloads", "--rounds=5"]),
        ("library", "The library", [library, "--libraries=raft,dotnext,kommander", "--failover"]),
    ]

    failures = []
    for key, title, command in plan:
        code = measure(command, run / f"{key}.txt")
        if code == MISSED and key == "cluster":
            failures.append(f"{title} has regressed.")
        elif code not in (0, MISSED):
            failures.append(f"{title} has failed with exit code {code}.")

    for failure in failures:
        print(f"**{failure}**\n")
        print(failure, file=sys.stderr)
    print_trend([*earlier, run][-RUNS_SHOWN:], {key: title for key, title, _ in plan})
    for key, title, _ in plan:
        print_result(title, run / f"{key}.txt")
    for old in [*earlier, run][:-RUNS_KEPT]:
        shutil.rmtree(old)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]) if len(sys.argv) == 5 else __doc__)
