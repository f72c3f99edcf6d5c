// Package redisstore has only tests. They run task/dedup/redisstore on a Redis server.
package redisstore
