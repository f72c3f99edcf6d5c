package database

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"strconv"
	"strings"

	"github.com/jackc/pgx/v5"
)

// adaptParameters translates or removes the URL parameters of other clients. pgx would send them to the
// server, which refuses them.
func adaptParameters(config *pgx.ConnConfig) error {
	parameters := config.RuntimeParams
	if parameters["gssencmode"] == "require" {
		return errors.New("gssencmode=require is not supported: use TLS, with sslmode=verify-full")
	}
	// Prisma's URLs have schema=public, which is the default anyway. PgBouncer would refuse search_path.
	if schema := parameters["schema"]; schema != "" && schema != "public" {
		parameters["search_path"] = cmp.Or(parameters["search_path"], pgx.Identifier{schema}.Sanitize())
	}
	if address := parameters["hostaddr"]; address != "" {
		if strings.Contains(address, ",") || strings.HasPrefix(config.Host, "/") {
			return errors.New("hostaddr is supported only with one address and a host name: remove it, and write the address as the URL's host")
		}
		config.LookupFunc = func(context.Context, string) ([]string, error) { return []string{address}, nil }
	}
	for _, name := range []string{
		// libpq. Go turns on TCP keepalives by itself.
		"keepalives", "keepalives_idle", "keepalives_interval", "keepalives_count", "tcp_user_timeout", "gssencmode", "gsslib", "gssdelegation",
		"sslcompression", "fallback_application_name", "load_balance_hosts", "hostaddr",
		// Prisma and asyncpg
		"schema", "pgbouncer", "connection_limit", "pool_timeout", "socket_timeout", "max_connection_lifetime", "max_idle_connection_lifetime",
		"statement_cache_size", "prepared_statement_cache_size",
		// pgxpool
		"pool_max_conns", "pool_min_conns", "pool_min_idle_conns", "pool_max_conn_lifetime", "pool_max_conn_lifetime_jitter",
		"pool_max_conn_idle_time", "pool_health_check_period", "pool_ping_timeout",
	} {
		delete(parameters, name)
	}
	return nil
}

// postgresConnections returns the size of the connection pool. The URL's pool_max_conns can only lower it, and an
// invalid value is ignored, because the URL may have been written for an application's own pool.
func postgresConnections(rawURL string) int {
	_, query, _ := strings.Cut(rawURL, "?")
	parameters, _ := url.ParseQuery(query) // it returns the valid parameters despite an error
	n, err := strconv.Atoi(parameters.Get("pool_max_conns"))
	if err != nil || n < 1 {
		return maxConnections
	}
	return min(n, maxConnections)
}
