"""Creates the table magne_outbox. The statements must be those that `magne-actors outbox schema` prints."""

from typing import Any

from django.db import migrations

_INDEX = "CREATE INDEX IF NOT EXISTS magne_outbox_due ON magne_outbox (due, seq);\n"
SCHEMAS = {
    "postgresql": """CREATE TABLE IF NOT EXISTS magne_outbox (
  seq     BIGINT GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
  job     TEXT NOT NULL,
  version INTEGER NOT NULL DEFAULT 1,
  created BIGINT NOT NULL DEFAULT CAST(extract(epoch FROM clock_timestamp()) * 1000 AS BIGINT),
  due     BIGINT NOT NULL DEFAULT 0,
  error   TEXT
);
"""
    + _INDEX,
    "sqlite": """CREATE TABLE IF NOT EXISTS magne_outbox (
  seq     INTEGER PRIMARY KEY AUTOINCREMENT,
  job     TEXT NOT NULL,
  version INTEGER NOT NULL DEFAULT 1,
  created BIGINT NOT NULL DEFAULT (CAST((julianday('now') - 2440587.5) * 86400000 AS BIGINT)),
  due     BIGINT NOT NULL DEFAULT 0,
  error   TEXT
);
"""
    + _INDEX,
}


class CreateOutbox(migrations.RunSQL):
    """Runs the statements for the database at hand. Other databases are skipped, since a project may have several."""

    def __init__(self) -> None:
        super().__init__(migrations.RunSQL.noop, "DROP TABLE IF EXISTS magne_outbox")

    def database_forwards(self, app_label: str, schema_editor: Any, from_state: Any, to_state: Any) -> None:
        sql = SCHEMAS.get(schema_editor.connection.vendor, migrations.RunSQL.noop)
        migrations.RunSQL(sql).database_forwards(app_label, schema_editor, from_state, to_state)


class Migration(migrations.Migration):
    initial = True
    operations = [CreateOutbox()]
