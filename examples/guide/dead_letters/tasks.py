from pathlib import Path

from magne_actors import Discard, Jobs, Worker, current

worker = Worker(jobs=Jobs(queue="work"))


def mark_failed(export_id: int, message: str) -> None:
    Path("failed.txt").write_text(f"export {export_id} failed: {message}\n")


@worker.task
def export(export_id: int) -> str:
    if not Path("template.txt").exists():
        raise Discard("no template")
    return f"{export_id}.csv"


@worker.on_failure(export)
def export_failed(export_id: int) -> None:
    t = current()
    mark_failed(export_id, t.failure.message)
