// Package admin has no code. The packages below it inspect and change a broker and its data for the commands, the
// server and the web UI: messages, topology, doctor, backup, localdata and management. They return values, and
// neither print nor prompt.
package admin
