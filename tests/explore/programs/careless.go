// Crashes if the module can't be initialized.
package main

// unsigned long C_Initialize(void *arguments);
import "C"

func main() {
	var count *int
	if C.C_Initialize(nil) != 0 { // The call.
		*count++
	}
}
