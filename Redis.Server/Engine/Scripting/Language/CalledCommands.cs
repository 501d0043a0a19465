namespace Redis.Server.Engine.Scripting.Language;

/// <summary>
/// Determines by static analysis which commands a Lua script can call, so that the server can infer whether the script
/// is read-only.
/// </summary>
internal static class CalledCommands
{
    // Globals through which a script could reach redis.call without naming it.
    private static readonly HashSet<string> IndirectAccessGlobals = ["_G", "load", "loadstring"];

    /// <summary>Returns the command names as written in the script, or null if it might call any command.</summary>
    /// <param name="source">Source that is known to compile, decoded as Latin-1.</param>
    public static IReadOnlyList<string>? Analyze(string source)
    {
        List<string> called = [];
        TokenReader tokens = new(new Lexer(source, ""));
        for (; tokens.Current.Kind != TokenKind.End; tokens.Advance())
        {
            if (tokens.Current.Kind != TokenKind.Name)
                continue;
            if (IndirectAccessGlobals.Contains(tokens.Current.Text))
                return null;
            if (tokens.Current.Text is not ("redis" or "server"))
                continue;
            if (!TryRead(tokens, out string? command))
                return null;
            if (command is not null)
                called.Add(command);
        }

        return called;
    }

    /// <summary>
    /// Parses one use of the redis table. For redis.call or redis.pcall with a literal command name,
    /// <paramref name="command"/> is that name. For other members, such as redis.log, it is null. Returns false if the
    /// use cannot be analyzed.
    /// </summary>
    private static bool TryRead(TokenReader tokens, out string? command)
    {
        command = null;
        if (!tokens.PeekNext().Is("."))
            return false;
        tokens.Advance(); // to the dot
        if (tokens.PeekNext().Text is not ("call" or "pcall"))
            return true;
        tokens.Advance(); // to call or pcall
        tokens.Advance(); // to what should be the opening parenthesis
        if (!tokens.Current.Is("(") || tokens.PeekNext().Kind != TokenKind.String)
            return false;
        tokens.Advance(); // to the command name
        command = tokens.Current.Value;
        return tokens.PeekNext().Is(",") || tokens.PeekNext().Is(")");
    }
}
