package rqlitepp;

import java.util.ArrayList;
import java.util.List;

/**
 * The names of a table's keys, which only its CREATE TABLE statement has. An unnamed key has null.
 *
 * @param foreignKeys by the ID of PRAGMA foreign_key_list, which counts from the last declaration
 */
record ConstraintNames(String primaryKey, List<String> foreignKeys) {
    static ConstraintNames of(String createTable) {
        List<String> tokens = Sql.tokens(createTable);
        List<String> foreignKeys = new ArrayList<>();
        String primaryKey = null;
        String pendingName = null; // between FOREIGN KEY and REFERENCES
        for (int i = 2; i < tokens.size(); i++) { // these keywords cannot be unquoted identifiers
            String name = tokens.get(i - 2).equalsIgnoreCase("CONSTRAINT") ? Sql.unquote(tokens.get(i - 1)) : null;
            if (tokens.get(i).equalsIgnoreCase("PRIMARY")) {
                primaryKey = name;
            } else if (tokens.get(i).equalsIgnoreCase("FOREIGN")) {
                pendingName = name;
            } else if (tokens.get(i).equalsIgnoreCase("REFERENCES")) {
                foreignKeys.add(0, name != null ? name : pendingName);
                pendingName = null;
            }
        }
        return new ConstraintNames(primaryKey, foreignKeys);
    }
}
