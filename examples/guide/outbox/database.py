"""Creates the sample's database. As a program, it also inserts its arguments into the outbox."""

import sqlite3
import subprocess
import sys


def create() -> sqlite3.Connection:
    connection = sqlite3.connect("shop.db", timeout=30, isolation_level="IMMEDIATE")
    connection.execute("PRAGMA journal_mode=WAL")
    connection.executescript(subprocess.check_output(["magne-actors", "outbox", "schema", "sqlite"], text=True))
    connection.execute("CREATE TABLE IF NOT EXISTS orders (id INTEGER, paid BOOLEAN)")
    return connection


if __name__ == "__main__":
    with create() as db:
        db.executemany("INSERT INTO magne_outbox (job) VALUES (?)", [(job,) for job in sys.argv[1:]])
