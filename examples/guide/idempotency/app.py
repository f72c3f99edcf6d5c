import sqlite3

from tasks import jobs, withdraw_and_fail_once

db = sqlite3.connect("bank.db")
db.executescript("""
    CREATE TABLE done (job_id TEXT PRIMARY KEY);
    CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER);
    INSERT INTO accounts VALUES (1, 100);
""")

fees = jobs.options(id="fee-1")
for sender in fees, fees.options(unless_pending=True), fees.options(unless_pending=True), fees.options(replace=True):
    attempts = jobs.wait(sender.send(withdraw_and_fail_once, 1, 10))
    print("attempts:", attempts, "balance:", *db.execute("SELECT balance FROM accounts").fetchone())
