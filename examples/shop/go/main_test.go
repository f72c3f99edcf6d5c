package main

import "os"

func Example() {
	dir, err := os.MkdirTemp("", "shop")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Setenv("MAGNE_STATE_DIR", dir); err != nil {
		panic(err)
	}
	main()
	// Output:
	// sent: welcome-ada
	// called: 1150
	// chained: a parcel for ada
	// failed: we have no cake
}
