<?xml version="1.0" encoding="UTF-8"?>
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>strongroom</groupId>
  <artifactId>strongroom-jce</artifactId>
  <version>0.6.0</version>
  <name>Strongroom provider for Java</name>
  <licenses>
    <license>
      <name>Apache-2.0</name>
    </license>
  </licenses>

  <properties>
    <maven.compiler.release>8</maven.compiler.release>
    <project.build.sourceEncoding>UTF-8</project.build.sourceEncoding>
    <!-- The same sources always give the same bytes. -->
    <project.build.outputTimestamp>2000-01-01T00:00:00Z</project.build.outputTimestamp>
    <!-- build.sh overrides these two. -->
    <output.directory>target</output.directory>
    <jar.version>${project.version}</jar.version>
    <!-- The directory with libstrongroom_jce.so. -->
    <native.directory>${project.basedir}/../../target/release</native.directory>
    <native.platform>linux-${os.arch}</native.platform>
  </properties>

  <build>
    <directory>${output.directory}</directory>
    <sourceDirectory>src</sourceDirectory>
    <resources>
      <resource>
        <directory>../..</directory>
        <includes>
          <include>LICENSE</include>
        </includes>
        <targetPath>META-INF</targetPath>
      </resource>
      <resource>
        <directory>${native.directory}</directory>
        <includes>
          <include>libstrongroom_jce.so</include>
        </includes>
        <targetPath>META-INF/native/${native.platform}</targetPath>
      </resource>
      <!-- build.sh puts the libraries of all platforms into subdirectories. -->
      <resource>
        <directory>${native.directory}</directory>
        <includes>
          <include>linux-*/libstrongroom_jce.so</include>
          <include>windows-*/strongroom_jce.dll</include>
        </includes>
        <targetPath>META-INF/native</targetPath>
      </resource>
    </resources>

    <plugins>
      <plugin>
        <!-- Maven ignores a missing resource, and the jar would only fail in the application. -->
        <artifactId>maven-enforcer-plugin</artifactId>
        <version>3.8.0</version>
        <executions>
          <execution>
            <goals>
              <goal>enforce</goal>
            </goals>
            <configuration>
              <rules>
                <!-- Unlike requireFilesExist, this rule accepts a path with a symbolic link. -->
                <requireFilesSize>
                  <maxsize>4000000000</maxsize>
                  <files>
                    <file>${native.directory}/libstrongroom_jce.so</file>
                  </files>
                  <message>Run `cargo build --release` first, or set -Dnative.directory to an absolute path.</message>
                </requireFilesSize>
              </rules>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-resources-plugin</artifactId>
        <version>3.5.0</version>
        <configuration>
          <!-- The library of another directory can be older than the previous build's. -->
          <overwrite>true</overwrite>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-compiler-plugin</artifactId>
        <version>3.16.0</version>
        <configuration>
          <compilerArgs>
            <!-- Newer compilers warn that Java 8 is old. -->
            <arg>-Xlint:all,-options</arg>
          </compilerArgs>
        </configuration>
        <executions>
          <!-- Java 15 and later prefer these classes, which implement interfaces that Java 8 lacks. -->
          <execution>
            <id>java-15</id>
            <goals>
              <goal>compile</goal>
            </goals>
            <configuration>
              <release>15</release>
              <compileSourceRoots>
                <root>${project.basedir}/src15</root>
              </compileSourceRoots>
              <multiReleaseOutput>true</multiReleaseOutput>
            </configuration>
          </execution>
        </executions>
      </plugin>
      <plugin>
        <artifactId>maven-jar-plugin</artifactId>
        <version>3.5.1</version>
        <configuration>
          <archive>
            <manifestEntries>
              <Automatic-Module-Name>com.amazonaws.cloudhsm.jce</Automatic-Module-Name>
              <Multi-Release>true</Multi-Release>
              <Implementation-Title>Strongroom</Implementation-Title>
              <Implementation-Version>${jar.version}</Implementation-Version>
            </manifestEntries>
          </archive>
        </configuration>
      </plugin>
      <plugin>
        <artifactId>maven-surefire-plugin</artifactId>
        <version>3.7.0</version>
      </plugin>
      <plugin>
        <artifactId>maven-install-plugin</artifactId>
        <version>3.2.0</version>
      </plugin>
    </plugins>
  </build>

  <profiles>
    <profile>
      <id>x86-64</id>
      <activation>
        <os>
          <arch>amd64</arch>
        </os>
      </activation>
      <properties>
        <native.platform>linux-x86_64</native.platform>
      </properties>
    </profile>
    <profile>
      <id>deny-warnings</id>
      <activation>
        <property>
          <name>env.STRONGROOM_TEST_DENY_WARNINGS</name>
        </property>
      </activation>
      <properties>
        <maven.compiler.failOnWarning>true</maven.compiler.failOnWarning>
      </properties>
    </profile>
  </profiles>
</project>
