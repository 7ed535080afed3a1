package rqlitepp

// Version is that of the driver. Its major version is the number of the release.
const Version = "7.0.0"
