package rqlitepp

import (
	"database/sql"
	"database/sql/driver"
	"reflect"
	"strings"
	"time"
)

var (
	integerType = reflect.TypeOf(sql.NullInt64{})
	realType    = reflect.TypeOf(sql.NullFloat64{})
	textType    = reflect.TypeOf(sql.NullString{})
	booleanType = reflect.TypeOf(sql.NullBool{})
	timeType    = reflect.TypeOf(sql.NullTime{})
	blobType    = reflect.TypeOf([]byte{})
	anyType     = reflect.TypeOf(new(any)).Elem()
)

// widen returns the scan type for the earlier values of a column and this one. It is nil while all are NULL.
func widen(earlier reflect.Type, value driver.Value) reflect.Type {
	own := earlier
	switch value.(type) {
	case int64:
		own = integerType
	case float64:
		own = realType
	case string:
		own = textType
	case bool:
		own = booleanType
	case time.Time:
		own = timeType
	case []byte:
		own = blobType
	}
	if earlier != nil && earlier != own {
		return anyType
	}
	return own
}

// declaredScanType follows decode, and then SQLite's rules of affinity.
func declaredScanType(declared string) reflect.Type {
	has := func(part string) bool { return strings.Contains(declared, part) }
	switch {
	case isTimeType(declared):
		return timeType
	case declared == "boolean":
		return booleanType
	case has("int"):
		return integerType
	case has("char") || has("clob") || has("text"):
		return textType
	case has("blob"):
		return blobType
	case has("real") || has("floa") || has("doub"):
		return realType
	}
	return anyType
}
