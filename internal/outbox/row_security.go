package outbox

import (
	"context"
	"errors"
	"fmt"
	"strings"
)

// This file detects missing policies for PostgreSQL's row-level security. A statement without a policy does
// not fail, but finds no rows. The relay would then publish no job, or the same jobs again and again.

var errNoPolicy = errors.New("row-level security is enabled on magne_outbox")

// allowedCommands selects the commands for which a policy gives this user access. The role 0 is PUBLIC.
const allowedCommands = `SELECT coalesce(string_agg(command, ' '), '')
	FROM (VALUES ('r', 'SELECT'), ('w', 'UPDATE'), ('d', 'DELETE')) AS commands (code, command)
	WHERE EXISTS (SELECT 1 FROM pg_policy, unnest(polroles) AS grantee
		WHERE polrelid = 'magne_outbox'::regclass AND polpermissive AND CAST(polcmd AS TEXT) IN (code, '*')
		AND CASE grantee WHEN 0 THEN true ELSE pg_has_role(grantee, 'USAGE') END)`

// checkPolicies returns an error if row-level security applies to this user, and no policy allows one of the commands.
func (t *Table) checkPolicies(ctx context.Context, commands ...string) error {
	var applies bool
	if err := t.db.QueryRowContext(ctx, t.dialect.Replace("SELECT {row-security}")).Scan(&applies); err != nil || !applies {
		return err
	}
	var allowed string
	if err := t.db.QueryRowContext(ctx, allowedCommands).Scan(&allowed); err != nil {
		return err
	}
	for _, command := range commands {
		if !strings.Contains(allowed, command) {
			return fmt.Errorf("%w, and no policy lets this user %s its rows", errNoPolicy, command)
		}
	}
	return nil
}
