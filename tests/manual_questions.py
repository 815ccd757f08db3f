"""A newcomer's questions to the manual. `python tests/manual_questions.py` prints the scores and the misses."""

import sys
from pathlib import Path

from crm.admin.manual import index, search

FOLDER = Path(__file__).parent / "unit/crm/admin/manual"
ODD = ("", "the", "constructor __proto__", "<img src=x> (", "Größe İ", "unins", "watchdgo", "won’t start", "node " * 99)


def read(name):
    lines = (FOLDER / name).read_text("utf-8").splitlines()
    return {line.split(" | ")[0]: set(line.split(" | ")[1].split()) for line in lines if not line.startswith("#")}


def misses(questions, ask):
    """Return the first three hits of each question that they do not answer. A page stands for all its sections."""
    hits = {question: ask(question)[:3] for question in questions}
    return {
        question: found
        for question, found in hits.items()
        if not questions[question] & {*found, *(each.partition("#")[0] for each in found)}
    }


if __name__ == "__main__":
    manual = index.of_the_manual()
    for name in sys.argv[1:] or ("questions.txt", "tuning_questions.txt", "further_questions.txt"):
        missed = misses(read(name), lambda question: [hit.address for hit in search.search(manual, question)])
        sys.stdout.write(f"{name}: {len(read(name)) - len(missed)} of {len(read(name))}\n")
        sys.stdout.writelines(f"  {question}: {' '.join(hits)}\n" for question, hits in missed.items())
