  - changeSet:
      id: create
      author: test
      changes:
        - sql: |
            CREATE TABLE team(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT);
            CREATE TABLE player(team INTEGER REFERENCES team(id) ON DELETE CASCADE, name TEXT);
            INSERT INTO team VALUES(1, 'red');
            INSERT INTO player VALUES(1, 'Ann');
            CREATE TABLE account(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE, balance BIGINT);
            CREATE TABLE note(id INTEGER PRIMARY KEY AUTOINCREMENT, account INTEGER REFERENCES account, text TEXT);
            CREATE TABLE sample(id TEXT PRIMARY KEY, flag BOOLEAN, amount NUMERIC(10, 2), bytes BLOB, weekday TEXT,
              instant TIMESTAMP, local TIMESTAMP, zoned TIMESTAMP, day DATE, time TIME);
  - changeSet:
      id: rebuild
      author: test
      changes:
        - addColumn: {tableName: team, columns: [column: {name: city, type: varchar(8)}]}
  - changeSet:
      id: rebuild-child
      author: test
      changes:
        - addColumn: {tableName: player, columns: [column: {name: age, type: int}]}
