databaseChangeLog:
  - changeSet:
      id: create
      author: test
      changes:
        - createTable:
            tableName: team
            columns:
              - column: {name: id, type: int, autoIncrement: true, constraints: {primaryKey: true}}
              - column: {name: name, type: varchar(40), constraints: {nullable: false}}
              - column: {name: budget, type: "decimal(10,2)", defaultValueNumeric: 1.5}
              - column: {name: founded, type: datetime}
              - column: {name: active, type: boolean, defaultValueBoolean: true}
              - column: {name: motto, type: text, defaultValue: "it's on"}
        - createTable:
            tableName: tag
            columns:
              - column: {name: id, type: integer, constraints: {primaryKey: true, primaryKeyName: tag_key}}
              - column: {name: code, type: char(3)}
        - createIndex: {tableName: team, indexName: team_name, unique: true, columns: [column: {name: name}]}
        - insert: {tableName: team, columns: [column: {name: name, value: red}]}
  - changeSet:
      id: rebuild
      author: test
      preConditions: [columnExists: {tableName: team, columnName: motto}, indexExists: {indexName: team_name}]
      changes:
        - addColumn: {tableName: tag, columns: [column: {name: label, type: varchar(8)}]}
        - dropColumn: {tableName: tag, columnName: code}
  - changeSet:
      id: child
      author: test
      changes:
        - createTable:
            tableName: player
            columns:
              - column: {name: team, type: int, constraints: {references: team(id), foreignKeyName: player_team}}
  - changeSet:
      id: view
      author: test
      preConditions: [foreignKeyConstraintExists: {foreignKeyTableName: player, foreignKeyName: player_team}]
      changes:
        - createView: {viewName: teams, selectQuery: SELECT name FROM team}
