// Package browsertest tests the status page and the page of the demo in a
// headless Chromium. It is a module of its own, so that the library does not
// depend on the driver of the browser.
//
// If the environment variable MEMBERLIST_SCREENSHOTS names a folder, the tests
// write images of the pages to it. Two of them, status.png and demo.png, are in
// docs/img.
package browsertest
