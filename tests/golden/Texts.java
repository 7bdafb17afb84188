// Prints what Java and Apache Kafka read in odd texts of configurations, for kafka-4.3-texts.tsv; tests/interop/golden.rs runs it.
//
//   java -cp JARS Texts.java
//
// Columns, the last two as JSON: the format, the text, and what it says; "null" where it is refused.
//
//   properties   java.util.Properties: names with values
//   jaas         sasl.jaas.config, read by JaasConfig: each login module with its options
//   login-file   the file of java.security.auth.login.config: the same for each section
//   reference    a value with references to the variables A=x, B=${env:A} and C= through EnvVarConfigProvider

import java.io.ByteArrayInputStream;
import java.lang.reflect.Constructor;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.security.URIParameter;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Properties;
import java.util.TreeMap;
import java.util.stream.Collectors;
import javax.security.auth.login.AppConfigurationEntry;
import javax.security.auth.login.Configuration;
import org.apache.kafka.common.config.ConfigTransformer;
import org.apache.kafka.common.config.provider.EnvVarConfigProvider;

public class Texts {
    static final String[] PROPERTIES = {
        "a=b", "a=b ", "a = b", "a:b", "a: b", "a b", "a  =  b", "a\tb", "a\fb", "a", "a=", "=b", ":b", " a=b", "a==b", "a::b",
        "a=:b", "a:=b", "a b=c", "#a=b", "!a=b", " #a=b", "a=b#c", "a=\"b\"", "a='b'", "a=b\nc", "a=b\na=c",
        "a=b\\\n c", "a=b\\\n#c", "a=b\\\n\nc=d", "a=b\\\r\n  c", "a=b\\\r  c", "a=b\\", "a=b\\\n", "a=b\\\\\nc", "a\\\n=b", "a\\\n b=c",
        "a=\\\n b", " \\\n a=b", "#a\\\nb=c", "a=b\\\n   \\  c", "a=b\\\\\\\nc", "a\\ b=c", "a\\:b=c", "a\\=b=c", "a=\\u0041",
        "a=\\u00g1", "a=\\u41", "a=\\q\\'\\\"", "a=\\t\\n\\r\\f", "a=b\\ ", "a=b\\t", "a=\\ b", "a=b\r\nc=d", "a=b\rc=d", "a=b\013c",
        "a\013c=d", "a=${env:A}", "a=C:\\temp\\new",
    };
    static final String[] MODULES = {
        "C required a=b;", "C required a=\"b\";", "C required a='b';", "C REQUIRED a=b;", "a.b.C requisite;", "C required;", "C required a=b",
        "C required a=b;\n\n", "C required a=b; D optional c=d;", "required a=b;", "", ";", "C;", "C sometimes a=b;", "C required a=b1;",
        "C required a=b-c_d.e$f;", "C required a=\u00fc;", "C required a=\u20ac;", "C required a = b;", "C required a==b;",
        "C required a=b c=d;", "C required\n  a=b\n  c=d;", "C required a=b a=c;", "C required a=\"b\"c=d;", "C required 'a'=b;",
        "C required \"user_a b\"=c;", "\"C\" \"required\" a=b;", "C required a=\"\";", "C required a=;", "C required a;", "C required a=b;;",
        "C required a='b\"c';", "C required a=\"b'c\";", "C required a=\"b;c\";", "C required a=\"b\nc\";", "C required a=\"b\\\nc\";",
        "C required a=\"\\n\\t\\r\\f\\b\\013\\\"\\'\\\\\\q\";", "C required a=\"\\101\\7x\\477\";", "C required a=\"b;", "C required a=\"b",
        "C required a=b ; // c", "// x\nC required a=b;", "/* x\n y */C required a=b;", "C required // x=y;\n a=b;", "C required a=b/*c*/;",
        "C required a=b//c\n;", "# x\nC required a=b;", "C required # x\n a=b;", "C required a=\"//b\";", "C required a=\"/*b*/\";",
        "C required a=\"${env:A}\";", "C required a=1b;", "C required a=b!;", "C required a=b:c;",
    };
    static final String[] FILES = {
        "KafkaServer { C required a=b; };", "KafkaServer { C required a=\"b\"; };", "KafkaServer { C required a='b'; };",
        "KafkaServer { C required a=b; D optional c=d; };", "KafkaServer { };", "", "KafkaServer { C required a=b; }",
        "KafkaServer { C required a=b };", "KafkaServer C required a=b;", "a.KafkaServer { C required a=b; };\nKafkaServer { C required a=c; };",
        "KafkaServer { C required a=b; }; KafkaServer { C required a=c; };", "\"KafkaServer\" { C required a=b; };",
        "KafkaServer\r\n{\r\n\tC required\r\n\ta=b\r\n\tc=d;\r\n};\r\n", "// x\nKafkaServer { /* y */ C required a=b; // z\n };",
        "# x\nKafkaServer { C required a=b; };", "KafkaServer { C required a=\"b\\\"c\\\\d\\101\"; };", "KafkaServer { C Required a=b; };",
        "KafkaServer { C sometimes a=b; };", "KafkaServer { C required a=b*c; };", "KafkaServer { C required a=\"b'c\"; };",
        "KafkaServer { C required a=\"${none}\"; };", "KafkaServer { C required a=\"${/}b${{c}}d$\"; };",
        "KafkaServer { C required a=\"${test.password}\"; };",
    };
    static final String[] REFERENCES = {
        "${env:A}", "a${env:A}b${env:A}", "${env:B}", "${env:C}", "${env:none}", "${other:A}", "${env}", "$env:A", "${env::A}", "$${env:A}",
        "${env:A", "{env:A}", "${ env:A}", "${env:A }", "${${env:A}}",
    };

    public static void main(String[] arguments) throws Exception {
        for (String text : PROPERTIES) print("properties", text, () -> {
            Properties properties = new Properties();
            properties.load(new ByteArrayInputStream(text.getBytes(StandardCharsets.ISO_8859_1)));
            return json(properties);
        });
        for (String text : MODULES) print("jaas", text, () -> {
            Constructor<?> constructor = Class.forName("org.apache.kafka.common.security.JaasConfig").getDeclaredConstructor(String.class, String.class);
            constructor.setAccessible(true);
            return modules(((Configuration) constructor.newInstance("KafkaServer", text)).getAppConfigurationEntry("KafkaServer"));
        });
        System.setProperty("test.password", "x\"y");
        Path file = Files.createTempFile("login", ".conf");
        for (String text : FILES) print("login-file", text, () -> {
            Files.writeString(file, text);
            Configuration read = Configuration.getInstance("JavaLoginConfig", new URIParameter(file.toUri()));
            List<String> sections = new ArrayList<>();
            for (String name : List.of("KafkaServer", "a.KafkaServer")) {
                AppConfigurationEntry[] entries = read.getAppConfigurationEntry(name);
                if (entries != null) sections.add(quoted(name) + ":" + modules(entries));
            }
            return "{" + String.join(",", sections) + "}";
        });
        Files.delete(file);
        EnvVarConfigProvider provider = new EnvVarConfigProvider(Map.of("A", "x", "B", "${env:A}", "C", ""));
        provider.configure(Map.of());
        for (String text : REFERENCES) print("reference", text, () ->
            quoted(new ConfigTransformer(Map.of("env", provider)).transform(Map.of("a", text)).data().get("a")));
    }

    interface Reading { String read() throws Exception; }

    static void print(String format, String text, Reading reading) {
        String read;
        try {
            read = reading.read();
        } catch (Exception refused) {
            read = "null";
        }
        System.out.println(format + "\t" + quoted(text) + "\t" + read);
    }

    static String modules(AppConfigurationEntry[] entries) {
        List<String> modules = new ArrayList<>();
        for (AppConfigurationEntry entry : entries) modules.add("[" + quoted(entry.getLoginModuleName()) + "," + json(entry.getOptions()) + "]");
        return "[" + String.join(",", modules) + "]";
    }

    static String json(Map<?, ?> pairs) {
        return new TreeMap<>(pairs).entrySet().stream().map(pair -> quoted((String) pair.getKey()) + ":" + quoted((String) pair.getValue()))
            .collect(Collectors.joining(",", "{", "}"));
    }

    static String quoted(String text) {
        StringBuilder quoted = new StringBuilder("\"");
        for (char character : text.toCharArray()) {
            if (character == '"' || character == '\\') quoted.append('\\').append(character);
            else if (character < ' ' || character > '~') quoted.append(String.format("\\u%04x", (int) character));
            else quoted.append(character);
        }
        return quoted.append('"').toString();
    }
}
