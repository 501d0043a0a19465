using System.Text;

namespace Redis.Server.Protocol;

/// <summary>
/// Splits and quotes configuration lines by the rules of redis.conf. Double quotes allow the escapes \n \r \t \b \a and
/// \xHH; single quotes allow \'. \xHH denotes one byte, so a non-ASCII character takes several such escapes.
/// </summary>
internal static class ConfigTokenizer
{
    /// <summary>Splits a line into words. Returns null if its quotes are unbalanced.</summary>
    public static List<string>? Split(string line) => Split(line, static (_, _) => false);

    /// <summary>
    /// Splits a configuration file line and drops a trailing comment, which starts at a word that begins with #. There
    /// are two exceptions. A directive's first value may begin with #. In "user" (where # marks a password hash) and
    /// "rename-command", only a # that stands alone starts a comment.
    /// </summary>
    public static List<string>? SplitLine(string line) => Split(line, static (words, rest) =>
    {
        if (words.Count <= 1 || rest[0] != '#')
            return false;
        bool standsAlone = rest.Length == 1 || char.IsWhiteSpace(rest[1]);
        return standsAlone || words[0].ToLowerInvariant() is not ("user" or "rename-command");
    });

    private static List<string>? Split(string line, Func<List<string>, string, bool> isEnd)
    {
        List<string> words = [];
        for (string rest = line.TrimStart(); rest.Length > 0 && !isEnd(words, rest); rest = rest.TrimStart())
        {
            string word = string.Concat(rest.TakeWhile(static c => !char.IsWhiteSpace(c) && c is not ('"' or '\'')));
            rest = rest[word.Length..];
            if (rest is ['"' or '\'', ..])
            {
                // Consecutive \x escapes may form one UTF-8 character, so the word is collected as bytes.
                List<byte> bytes = [.. ByteText.Encode(word)];
                byte[] quoted = ByteText.Encode(rest);
                int end = 0;
                if (!InlineCommand.ReadQuoted(quoted, ref end, bytes))
                    return null;
                word = ByteText.Decode([.. bytes]);
                rest = ByteText.Decode(quoted.AsSpan(end));
                if (rest.Length > 0 && !char.IsWhiteSpace(rest[0]))
                    return null;
            }

            words.Add(word);
        }

        return words;
    }

    /// <summary>Quotes and escapes the text, if necessary, so that it parses as a single word.</summary>
    public static string Quote(string text)
    {
        if (text.Length > 0 && text.All(IsPlain) && !ByteText.HasEscapedBytes(text))
            return text;
        StringBuilder quoted = new("\"");
        for (int i = 0; i < text.Length; i++)
        {
            char c = text[i];
            quoted.Append(c switch
            {
                '\\' or '"' => $"\\{c}",
                '\n' => "\\n",
                '\r' => "\\r",
                '\t' => "\\t",
                '\b' => "\\b",
                '\a' => "\\a",
                < ' ' or '\x7f' => $"\\x{(int)c:x2}",
                _ when ByteText.IsEscapedByte(text, i) => $"\\x{(byte)c:x2}",
                _ => c.ToString(),
            });
        }
        return quoted.Append('"').ToString();
    }

    /// <summary>
    /// Whether the text is non-empty and has no whitespace or control characters, so that it stays a single field in
    /// output such as CLUSTER NODES.
    /// </summary>
    public static bool IsSingleWord(string text) =>
        text.Length > 0 && !text.Any(c => char.IsWhiteSpace(c) || char.IsControl(c));

    private static bool IsPlain(char c) =>
        c > ' ' && !char.IsWhiteSpace(c) && c is not ('"' or '\'' or '\\' or '#' or '\x7f');
}
