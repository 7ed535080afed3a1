<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>rqlitepp</groupId>
  <artifactId>rqlitepp-spring-boot-starter</artifactId>
  <version>7.0.0</version>
  <description>Configures Spring Boot for rqlite++</description>
  <licenses>
    <license><name>MIT</name></license>
  </licenses>

  <properties>
    <maven.compiler.source>17</maven.compiler.source>
    <maven.compiler.target>17</maven.compiler.target>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
  </properties>

  <dependencyManagement>
    <dependencies>
      <dependency>
        <groupId>org.springframework.boot</groupId>
        <artifactId>spring-boot-dependencies</artifactId>
        <version>4.2.1</version>
        <type>pom</type>
        <scope>import</scope>
      </dependency>
    </dependencies>
  </dependencyManagement>

  <dependencies>
    <dependency>
      <groupId>rqlitepp</groupId>
      <artifactId>rqlitepp-jdbc</artifactId>
      <version>7.0.0</version>
    </dependency>
    <dependency>
      <groupId>rqlitepp</groupId>
      <artifactId>rqlitepp-hibernate</artifactId>
      <version>7.0.0</version>
      <exclusions>
        <!-- An application with JPA gets it from Spring Boot. -->
        <exclusion><groupId>org.hibernate.orm</groupId><artifactId>hibernate-core</artifactId></exclusion>
      </exclusions>
    </dependency>
    <dependency>
      <groupId>org.springframework.boot</groupId>
      <artifactId>spring-boot-starter-jdbc</artifactId>
    </dependency>
    <dependency>
      <groupId>org.springframework.data</groupId>
      <artifactId>spring-data-jdbc</artifactId>
      <scope>provided</scope>
    </dependency>
    <dependency>
      <groupId>org.springframework.batch</groupId>
      <artifactId>spring-batch-core</artifactId>
      <scope>provided</scope>
    </dependency>
  </dependencies>
</project>
