<?xml version="1.0" encoding="UTF-8"?>
<!-- Gathers Apache Kafka's command-line tools and the Java client for tests/interop/clients/mod.rs, and the broker for
     tests/offline/differential; nothing is compiled.
     mvn -q -B -f tests/interop/clients/pom.xml dependency:copy-dependencies -DincludeScope=runtime -DoutputDirectory=DIR -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>klamm</groupId>
  <artifactId>client-tools</artifactId>
  <version>0</version>
  <packaging>pom</packaging>
  <properties>
    <!-- the differential test asks for another one with -Dkafka.version -->
    <kafka.version>4.3.0</kafka.version>
  </properties>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-tools</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-shell</artifactId><version>${kafka.version}</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-clients</artifactId><version>${kafka.version}</version></dependency>
    <!-- for StreamsCount.java -->
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>${kafka.version}</version></dependency>
    <!-- kafka-configs is in the broker's own jar -->
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>${kafka.version}</version></dependency>
    <!-- the tools log through slf4j; without a back end they would warn on standard error. Kafka's slf4j-api is 1.7 -->
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-nop</artifactId><version>1.7.36</version></dependency>
  </dependencies>
  <profiles>
    <!-- for benches/measure -->
    <profile>
      <id>mirror-maker</id>
      <dependencies>
        <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-mirror</artifactId><version>${kafka.version}</version></dependency>
      </dependencies>
    </profile>
  </profiles>
</project>
