package mwp

import "encoding/json"

// EnvReportSettings asks a worker for its Settings. Only pools with the key program set it, because finding the
// outboxes of a Django project can take a connection to each of its databases.
const EnvReportSettings = "MAGNE_REPORT_SETTINGS"

// Settings are the values in a program's code that apply unless the configuration sets them.
type Settings struct {
	Priorities int               `json:"priorities,omitempty"`
	MaxBody    int               `json:"max_body,omitempty"`    // in bytes
	Outboxes   map[string]string `json:"outbox_urls,omitempty"` // the URLs of databases, with passwords, by their alias
}

// UnmarshalJSON leaves out invalid values. An error could quote a password.
func (s *Settings) UnmarshalJSON(text []byte) error {
	type plain Settings
	_ = json.Unmarshal(text, (*plain)(s)) // it still decodes the valid fields
	return nil
}
