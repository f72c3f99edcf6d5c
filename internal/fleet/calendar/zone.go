package calendar

import (
	_ "embed" // the names of the zones
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/agext/levenshtein"
)

// zoneNames lists the time zones for "did you mean" suggestions, because package time cannot list
// them. They are the third column of zone.tab in the tz database, which is in the public domain, and
// UTC.
//
//go:embed zones.txt
var zoneNames string

// loadedZones saves reading a file for each run of a stored schedule. It maps a name to a loadedZone.
var loadedZones sync.Map //nolint:gochecknoglobals // a cache of files

type loadedZone struct {
	zone *time.Location
	at   time.Time
}

// zoneKeep is how long it takes until an update of the tz database is noticed.
const zoneKeep = time.Minute

func loadZone(name string) (*time.Location, error) {
	if name == "Local" {
		return nil, errors.New(`"Local" would be that of whichever instance leads: write a name such as Europe/Berlin`)
	}
	cached, _ := loadedZones.Load(name)
	if c, found := cached.(loadedZone); found && time.Since(c.at).Abs() < zoneKeep {
		return c.zone, nil
	}
	zone, err := time.LoadLocation(name)
	if err == nil {
		if name == path.Clean(name) { // a file has any number of other names, such as Europe//Berlin
			loadedZones.Store(name, loadedZone{zone, time.Now()})
		}
		return zone, nil
	}
	switch near := nearestZone(name); near {
	case "":
		return nil, fmt.Errorf("unknown zone %.60q: write a name such as Europe/Berlin or UTC", name)
	case name:
		return nil, fmt.Errorf("this machine does not know the zone %q: install tzdata, or import time/tzdata in the program", name)
	default:
		return nil, fmt.Errorf("unknown zone %q: did you mean %q?", name, near)
	}
}

// nearestZone returns the zone whose full name or city is most similar to name, or "" if none is
// close.
func nearestZone(name string) (nearest string) {
	name = strings.ToLower(name)
	least := 1 + min(len(name)/4, 3)
	for zone := range strings.FieldsSeq(zoneNames) {
		lower := strings.ToLower(zone)
		if d := min(levenshtein.Distance(name, lower, nil), levenshtein.Distance(name, path.Base(lower), nil)); d < least {
			nearest = zone
			least = d
		}
	}
	return nearest
}
