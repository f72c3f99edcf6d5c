import sqlite3

from tasks import jobs, withdraw_and_fail_once

db = sqlite3.connect("bank.db")
db.executescript("""
    CREATE TABLE done (job_id TEXT PRIMARY KEY);
    CREATE TABLE accounts (id INTEGER PRIMARY KEY, balance INTEGER);
    INSERT INTO accounts VALUES (1, 100);
""")

print("attempts:", jobs.wait(jobs.send(withdraw_and_fail_once, 1, 30)))
print("balance:", *db.execute("SELECT balance FROM accounts").fetchone())
