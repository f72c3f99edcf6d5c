package main

func Example() {
	main()
	// Output:
	// sent: welcome-ada
	// called: 1150
	// chained: a parcel for ada
	// failed: we have no cake
}
