package strongroom.junit;

import java.time.Duration;
import java.util.Arrays;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Collectors;

/** Writes fault plans in TOML. */
final class FaultPlan {
    private static final Pattern PLACE = Pattern.compile("line (\\d+), column \\d+");

    private FaultPlan() {}

    /** Returns a plan with these faults, each with its members by name. */
    static String of(List<? extends Map<String, ?>> faults) {
        StringBuilder plan = new StringBuilder();
        for (Map<String, ?> fault : faults) {
            plan.append("[[fault]]\n");
            fault.forEach((name, value) -> plan.append(name).append(" = ").append(value(name, value)).append('\n'));
        }
        return plan.toString();
    }

    /** Puts the lines of a plan into a message in place of their numbers, since the test hasn't written the lines itself. */
    static String withoutNumbers(String message, String plan) {
        String[] lines = plan.split("\n");
        Matcher place = PLACE.matcher(message);
        return place.replaceAll(found -> {
            int line = Integer.parseInt(found.group(1));
            return Matcher.quoteReplacement(line <= lines.length ? "`" + lines[line - 1] + "`" : found.group());
        });
    }

    private static String value(String name, Object value) {
        if (value instanceof String) {
            return text((String) value);
        }
        if (value instanceof Number || value instanceof Boolean) {
            return value.toString();
        }
        if (value instanceof Duration) {
            return text(((Duration) value).toMillis() + "ms");
        }
        if (value instanceof Object[]) {
            return value(name, Arrays.asList((Object[]) value));
        }
        if (value instanceof Collection) {
            return ((Collection<?>) value)
                    .stream().map(item -> value(name, item)).collect(Collectors.joining(", ", "[", "]"));
        }
        if (value instanceof Map) {
            return ((Map<?, ?>) value)
                    .entrySet().stream()
                            .map(member -> member.getKey() + " = " + value(name, member.getValue()))
                            .collect(Collectors.joining(", ", "{ ", " }"));
        }
        String type = value == null ? "null" : "a " + value.getClass().getName();
        throw new StrongroomException("the member " + name + " of the fault is " + type
                + ": use a string, a number, a boolean, a Duration, or a list or map of these");
    }

    /** Returns a quoted string, which is valid in TOML and in JSON. */
    static String text(String value) {
        StringBuilder written = new StringBuilder("\"");
        for (char character : value.toCharArray()) {
            boolean isPlain = character >= ' ' && character != '"' && character != '\\' && character != 0x7f;
            written.append(isPlain ? String.valueOf(character) : String.format("\\u%04x", (int) character));
        }
        return written.append('"').toString();
    }
}
