package rqlitepp;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.math.BigDecimal;
import java.math.BigInteger;
import java.sql.Blob;
import java.sql.Clob;
import java.sql.SQLDataException;
import java.sql.SQLException;
import java.sql.Types;
import java.time.Instant;
import java.time.LocalDate;
import java.time.LocalDateTime;
import java.time.LocalTime;
import java.time.ZoneId;
import java.time.ZonedDateTime;
import java.time.format.DateTimeParseException;
import java.time.temporal.Temporal;
import java.util.Base64;
import java.util.Calendar;
import java.util.Date;
import java.util.HexFormat;
import java.util.Locale;
import java.util.UUID;

/** Converts between Java's types, SQLite's and JSON. Types that SQLite lacks are stored as sqlite-jdbc stores them. */
final class Values {
    private static final double JULIAN_DAY_OF_1970 = 2440587.5;

    private Values() {
    }

    static String toJson(Object value) throws SQLException {
        if (value == null) {
            return "null";
        } else if (value instanceof String text) {
            return textToJson(text);
        } else if (value instanceof Long || value instanceof Integer || value instanceof Short
                || value instanceof Byte) {
            return value.toString();
        } else if (value instanceof Boolean flag) {
            return flag ? "1" : "0";
        } else if (value instanceof Double || value instanceof Float) {
            double real = ((Number) value).doubleValue();
            return Double.isFinite(real) ? Double.toString(real)
                    : Double.isNaN(real) ? "null" : typed("real", Double.toString(real));
        } else if (value instanceof byte[] bytes) {
            return typed("blob", Base64.getEncoder().encodeToString(bytes));
        } else if (value instanceof Blob blob) {
            return toJson(blob.length() == 0 ? new byte[0] : blob.getBytes(1, Math.toIntExact(blob.length())));
        } else if (value instanceof Clob clob) {
            return toJson(clob.length() == 0 ? "" : clob.getSubString(1, Math.toIntExact(clob.length())));
        } else if (value instanceof Enum<?> constant) {
            return toJson(constant.name());
        } else if (value instanceof Calendar calendar) {
            return toJson(calendar.getTime());
        } else if (value instanceof Date date) {
            return Long.toString(date.getTime());
        } else if (value instanceof CharSequence || value instanceof Character || value instanceof BigDecimal
                || value instanceof BigInteger || value instanceof Temporal || value instanceof UUID) {
            return textToJson(value.toString());
        }
        throw Failure.unsupported("a parameter of " + value.getClass());
    }

    private static String textToJson(String text) throws SQLException {
        return checkedText(text).contains("'") ? typed("text", text) : quote(text); // or x'41' would be a BLOB
    }

    /** UTF-8 would silently replace half of a surrogate pair. */
    static String checkedText(String text) throws SQLException {
        for (int i = 0; i < text.length(); i++) {
            if (Character.isSurrogate(text.charAt(i)) && !Character.isSupplementaryCodePoint(text.codePointAt(i++))) {
                throw new SQLDataException("the text has an unpaired surrogate", "22021");
            }
        }
        return text;
    }

    private static String typed(String type, String text) {
        return "[\"" + type + "\"," + quote(text) + "]";
    }

    /** As a JSON string. */
    static String quote(String text) {
        StringBuilder escaped = null;
        int copied = 0;
        for (int i = 0; i < text.length(); i++) {
            char letter = text.charAt(i);
            if (letter < ' ' || letter == '"' || letter == '\\') {
                escaped = escaped == null ? new StringBuilder("\"") : escaped;
                int index = "\"\\\b\f\n\r\t".indexOf(letter);
                escaped.append(text, copied, i).append('\\');
                if (index >= 0) {
                    escaped.append("\"\\bfnrt".charAt(index));
                } else {
                    escaped.append('u').append(HexFormat.of().toHexDigits(letter));
                }
                copied = i + 1;
            }
        }
        return escaped == null ? '"' + text + '"' : escaped.append(text, copied, text.length()).append('"').toString();
    }

    // The value is not null in the following.

    /** A real has an exponent only where SQLite's own text has one. */
    static String text(Object value) {
        if (value instanceof Double real && Math.abs(real) >= 1e-4 && Math.abs(real) < 1e15) {
            BigDecimal digits = BigDecimal.valueOf(real).stripTrailingZeros();
            return digits.setScale(Math.max(digits.scale(), 1)).toPlainString();
        }
        return value instanceof byte[] bytes ? new String(bytes, UTF_8) : value.toString();
    }

    static BigDecimal decimal(Object value) throws SQLException {
        try {
            return new BigDecimal(text(value).strip());
        } catch (NumberFormatException e) {
            throw new SQLDataException("the value is not a finite number", "22018");
        }
    }

    /** Drops a fraction, but never the high bits. */
    static long integer(Object value, int bits) throws SQLException {
        if (value instanceof Long number && number >> (bits - 1) == number >> (Long.SIZE - 1)) {
            return number;
        }
        BigInteger whole = decimal(value).toBigInteger();
        if (whole.bitLength() >= bits) {
            throw new SQLDataException("the value " + whole + " does not fit in " + bits + " bits", "22003");
        }
        return whole.longValue();
    }

    /** An integer has milliseconds since 1970, and a real a Julian day. Text without an offset is in the zone. */
    static Instant instant(Object value, Calendar calendar) throws SQLException {
        if (value instanceof Long millis) {
            return Instant.ofEpochMilli(millis);
        } else if (value instanceof Double day) {
            return Instant.ofEpochMilli(Math.round((day - JULIAN_DAY_OF_1970) * 86_400_000));
        }
        ZoneId zone = calendar == null ? ZoneId.systemDefault() : calendar.getTimeZone().toZoneId();
        String text = text(value).strip().replace(' ', 'T');
        if (text.matches("-?\\d{1,18}")) { // a column with TEXT affinity has converted the integer
            return Instant.ofEpochMilli(Long.parseLong(text));
        }
        try {
            return text.matches(".*T.*[Z+-].*") ? ZonedDateTime.parse(text).toInstant()
                    : local(text).atZone(zone).toInstant();
        } catch (DateTimeParseException e) {
            throw new SQLDataException("the value is not a date or a time in ISO 8601 format", "22007");
        }
    }

    static LocalDateTime local(String value) {
        String text = value.strip().replace(' ', 'T');
        return text.contains("T") ? LocalDateTime.parse(text)
                : text.contains(":") ? LocalTime.parse(text).atDate(LocalDate.EPOCH)
                : LocalDate.parse(text).atStartOfDay();
    }

    /** The constant of {@link Types} for a declared type, after SQLite's rules of affinity. */
    static int jdbcType(String declared) {
        String type = declared.toUpperCase(Locale.ROOT).replaceAll("\\s*\\(.*", "");
        return switch (type) {
            case "BIGINT" -> Types.BIGINT;
            case "SMALLINT" -> Types.SMALLINT;
            case "TINYINT" -> Types.TINYINT;
            case "BOOL", "BOOLEAN" -> Types.BOOLEAN;
            case "DATE" -> Types.DATE;
            case "TIME" -> Types.TIME;
            case "DATETIME", "TIMESTAMP" -> Types.TIMESTAMP;
            case "DECIMAL" -> Types.DECIMAL;
            case "FLOAT" -> Types.FLOAT;
            case "CLOB" -> Types.CLOB;
            case "" -> Types.OTHER;
            default -> type.contains("INT") ? Types.INTEGER
                    : type.matches(".*(CHAR|CLOB|TEXT).*") ? Types.VARCHAR
                    : type.matches(".*(BLOB|BINARY).*") ? Types.BLOB
                    : type.matches(".*(REAL|FLOA|DOUB).*") ? Types.DOUBLE : Types.NUMERIC;
        };
    }
}
