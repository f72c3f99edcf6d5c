package dburl_test

import (
	"fmt"

	"github.com/magne-actors/magne-actors/internal/database/dburl"
)

func ExampleParse() {
	for _, raw := range []string{
		"postgres://shop:secret@db:5432/shop?sslmode=require",
		"postgresql:///shop?password=secret&host=/run/postgresql",
		"sqlite:data/shop.db",
		"postgresql+psycopg://shop:secret@db/shop",
		"sqlite:///dev.db",
		"sqlite+aiosqlite:////var/lib/shop.db",
	} {
		fmt.Println(dburl.Parse(raw))
	}
	// Output:
	// postgres://shop@db:5432/shop <nil>
	// postgresql:///shop?host=/run/postgresql <nil>
	// sqlite:data/shop.db <nil>
	// postgresql://shop@db/shop <nil>
	// sqlite:dev.db <nil>
	// sqlite:/var/lib/shop.db <nil>
}
