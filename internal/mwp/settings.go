package mwp

import "encoding/json"

// EnvReportSettings asks a worker for its Settings. Only pools with the key program set it, because finding the
// outboxes of a Django project can take a connection to each of its databases.
const EnvReportSettings = "MAGNE_REPORT_SETTINGS"

// Settings are the values in a program's code that the configuration must repeat.
type Settings struct {
	Priorities int               `json:"priorities,omitempty"`
	MaxBody    int               `json:"max_body,omitempty"` // in bytes
	Outboxes   map[string]string `json:"outboxes,omitempty"` // the URLs of databases, without passwords, by their alias

	DefaultQueue string `json:"-"` // the instance copies it from Declarations
}

// UnmarshalJSON leaves out invalid values. Settings only lead to warnings, so they must not keep a worker from starting.
func (s *Settings) UnmarshalJSON(text []byte) error {
	type plain Settings
	_ = json.Unmarshal(text, (*plain)(s)) // it still decodes the valid fields
	return nil
}
