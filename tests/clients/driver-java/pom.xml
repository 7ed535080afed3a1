<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>clients.test</groupId>
  <artifactId>flows</artifactId>
  <version>1</version>
  <dependencies>
    <dependency>
      <groupId>rqlitepp</groupId><artifactId>rqlitepp-jdbc</artifactId><version>0.1.0</version>
    </dependency>
    <dependency>
      <groupId>org.xerial</groupId><artifactId>sqlite-jdbc</artifactId><version>3.54.1.0</version>
    </dependency>
    <dependency>
      <groupId>com.zaxxer</groupId><artifactId>HikariCP</artifactId><version>7.1.0</version>
    </dependency>
    <dependency>
      <groupId>org.hibernate.orm</groupId><artifactId>hibernate-core</artifactId><version>7.4.17.Final</version>
    </dependency>
    <dependency>
      <groupId>org.hibernate.orm</groupId><artifactId>hibernate-community-dialects</artifactId><version>7.4.17.Final</version>
    </dependency>
    <dependency>
      <groupId>org.flywaydb</groupId><artifactId>flyway-core</artifactId><version>13.13.0</version>
    </dependency>
  </dependencies>
</project>
