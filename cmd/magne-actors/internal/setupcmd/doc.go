// Package setupcmd has the commands that hold a configuration against what it says and what
// is there: check, doctor, topology, and init and schema, which help to write one.
//
// doctor and topology ask the broker ([access.BrokerOf]) until they know enough or their
// --timeout is over, and close the connection. Only topology apply changes something. What
// is judged lies in the packages below, without a terminal and mostly without a broker.
package setupcmd
