package failover_test

import (
	"errors"
	"fmt"

	"github.com/magne-actors/magne-actors/internal/database/failover"
)

func ExampleIsReadOnly() {
	fmt.Println(failover.IsReadOnly(errors.New("cannot execute UPDATE in a read-only transaction (SQLSTATE 25006)")))
	// Output: true
}
