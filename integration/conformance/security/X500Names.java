import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.util.HexFormat;
import javax.security.auth.x500.X500Principal;

/** For a line `nHEX`, prints that DER subject's name in hex. For `tHEX`, prints whether that text is a valid name. */
public class X500Names {
    public static void main(String[] arguments) throws IOException {
        var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.US_ASCII));
        var answers = new PrintStream(System.out, false, StandardCharsets.US_ASCII);
        var hex = HexFormat.of();
        for (String line = lines.readLine(); line != null; line = lines.readLine()) {
            byte[] bytes = hex.parseHex(line.substring(1));
            if (line.charAt(0) == 'n') {
                answers.println(hex.formatHex(new X500Principal(bytes).getName().getBytes(StandardCharsets.UTF_8)));
            } else {
                answers.println(isName(new String(bytes, StandardCharsets.UTF_8)));
            }
        }
        answers.flush();
    }

    private static boolean isName(String text) {
        try {
            new X500Principal(text);
            return true;
        } catch (IllegalArgumentException error) {
            return false;
        }
    }
}
