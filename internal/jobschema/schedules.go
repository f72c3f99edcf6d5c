package jobschema

// scheduleTables creates the table of internal/jobstore/schedules.go. jobrecord.Schedule describes its columns.
//
// The definition comes last, so that SQLite need not read past large arguments for another column.
const scheduleTables = `CREATE TABLE IF NOT EXISTS magne_schedule (
  name TEXT{collate} PRIMARY KEY, queue TEXT{collate} NOT NULL, revision BIGINT NOT NULL, version BIGINT NOT NULL,
  done BIGINT NOT NULL, last BIGINT NOT NULL, due BIGINT, pause TEXT NOT NULL, error TEXT NOT NULL, definition TEXT NOT NULL);
CREATE INDEX IF NOT EXISTS magne_schedule_due ON magne_schedule (due, queue);
CREATE INDEX IF NOT EXISTS magne_schedule_done ON magne_schedule (done);
CREATE INDEX IF NOT EXISTS magne_schedule_deleted ON magne_schedule (done) WHERE definition = '';
CREATE INDEX IF NOT EXISTS magne_schedule_failing ON magne_schedule (name) WHERE error <> '';
`
