package testenv

import (
	"os"
	"os/exec"
	"path/filepath"
)

// This file has what tests do with a server from StartPostgres, beyond stopping and starting it.

// Dir returns the directory of the server's data and socket.
func (d *Database) Dir() string { return d.dir }

// Port returns the server's port, which is also a part of its socket's name.
func (d *Database) Port() string { return d.port }

// Standby starts a streaming replica of the server. It has the same port, in another directory.
func (d *Database) Standby() *Database {
	d.t.Helper()
	standby := startDatabase(d.t, "PostgreSQL", PostgresProgram(), func(program, dir, _ string) Recipe {
		r := PostgresRecipe(program, dir, d.port)
		backup := []string{sibling(program, "pg_basebackup"), "-D", dir, "-h", d.dir, "-p", d.port, "-U", "magne", "-R", "-c", "fast", "--no-sync"}
		r.Setup = [][]string{backup, {"rm", ".s.PGSQL." + d.port + ".lock"}} // the backup includes the lock of the socket
		if os.Geteuid() == 0 {
			r.Setup = append(r.Setup, []string{"chown", "-R", "postgres", dir})
		}
		return r
	})
	standby.port = d.port
	return standby
}

// WriteFile writes a file into the server's directory that only the server's user can read.
func (d *Database) WriteFile(name string, data []byte) {
	d.t.Helper()
	path := filepath.Join(d.dir, name)
	check(d.t, os.WriteFile(path, data, 0o600))
	if os.Geteuid() == 0 {
		check(d.t, exec.CommandContext(d.t.Context(), "chown", "postgres", path).Run())
	}
}

// Restart restarts the server with further command-line arguments.
func (d *Database) Restart(args ...string) {
	d.Stop()
	d.recipe.Serve = append(d.recipe.Serve, args...)
	d.Start()
}
