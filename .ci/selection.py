"""Prints NUnit's selections of the tests that follow the gate.

selection.py --full    all but the category Nightly
selection.py SUBJECT   those of one line of subjects.txt
"""
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent


def after_gate():
    """Selects what the gate leaves out, or runs without the real Redis or the published program."""
    recorded = {file.name.partition(".")[0] for file in (HERE.parent / "Redis.Server.Tests/Recordings").iterdir()}
    repeated = "|".join([*sorted(recorded), "PublishedProgramTests"])
    return f"(cat == Nightly or (cat == Long and cat != Gate and cat != Schedules) or class =~ /[.]({repeated})$/)"


def of_subject(wanted):
    conditions = []
    for line in (HERE / "subjects.txt").read_text(encoding="utf-8").splitlines():
        if not line or line.startswith("#"):
            continue
        name, pattern = line.split()
        if name == wanted:
            return " and ".join([*conditions, f"class =~ /{pattern}/"])
        conditions.append(f"class !~ /{pattern}/")
    sys.exit(f"subjects.txt has no line for {wanted}.")


if __name__ == "__main__":
    share = "cat != Nightly" if sys.argv[1] == "--full" else of_subject(sys.argv[1])
    print(f"{share} and {after_gate()}")
