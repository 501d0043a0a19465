using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Security;

/// <summary>
/// Finds and redacts passwords in command arguments. The keyword before a password may be mistyped, so everything after
/// an unknown keyword is treated as secret.
/// </summary>
internal sealed class SecretArguments(OptionTable options)
{
    private static readonly Clause[] HelloClauses =
        [new("auth", 2, IsSecret: true), new("setname", 1, IsSecret: false)];

    private static readonly Clause[] MigrateClauses =
        [new("copy", 0, IsSecret: false), new("replace", 0, IsSecret: false), new("auth", 1, IsSecret: true),
            new("auth2", 2, IsSecret: true), new("keys", int.MaxValue, IsSecret: false)];

    /// <summary>The placeholder that replaces a secret.</summary>
    public static byte[] Placeholder { get; } = "(redacted)"u8.ToArray();

    public bool IsSecret(Command command, CommandArgs args, int index) =>
        command.FullName switch
        {
            "auth" => index > 0,
            "acl|setuser" => index > 1,
            "hello" => IsSecretInClauses(HelloClauses, args, start: 2, index),
            "migrate" => IsSecretInClauses(MigrateClauses, args, start: 6, index),

            // Even indexes are option names, odd ones are values. An unknown name may be a misplaced password.
            "config|set" =>
                index > 1 && (index % 2 == 0 ? Find(args[index]) is null : IsSecretValue(Find(args[index - 1]))),

            // CONFIG GET requirepass PASSWORD is probably a mistyped CONFIG SET.
            "config|get" => index > 2 && IsSecretValue(Find(args[index - 1])) && Find(args[index]) is null,

            // RAFT.CONFIG SET name value, where the name may lack its "raft." prefix.
            "raft.config" =>
                index > 1 && IsSecretInRaftConfig(Find(args[2]) ?? options.Find($"raft.{ByteText.Decode(args[2])}"), index),

            // The remaining arguments are an arbitrary nested command, which may contain a password.
            "command|getkeys" or "command|getkeysandflags" => index > 2,
            "acl|dryrun" => index > 3,
            "raft.debug" => index > 2 && !args.Is(1, "nodecfg"u8),
            _ => false,
        };

    /// <summary>Returns a copy of the request with all passwords redacted.</summary>
    public byte[] Redact(Command command, byte[] frame)
    {
        CommandArgs args = RequestParser.ArgsOf(frame);
        List<byte[]> words = [];
        for (int i = 0; i < args.Count; i++)
            words.Add(IsSecret(command, args, i) ? Placeholder : args[i].ToArray());

        return FrameRewriting.Build(words, default, 0);
    }

    private Option? Find(ReadOnlySpan<byte> name) => options.Find(ByteText.Decode(name));

    /// <summary>
    /// The value of an unknown option is secret too, because the option's name may be a mistyped requirepass.
    /// </summary>
    private static bool IsSecretValue(Option? option) => option is null || option.Has(OptionFlags.Sensitive);

    // The name, at index 2, is secret only if it is unknown. The later arguments are its value.
    private static bool IsSecretInRaftConfig(Option? option, int index) =>
        option is null || (index > 2 && IsSecretValue(option));

    /// <summary>
    /// Whether the argument at an index is secret, in a command whose keyword clauses begin at
    /// <paramref name="start"/>.
    /// </summary>
    private static bool IsSecretInClauses(Clause[] clauses, CommandArgs args, int start, int index)
    {
        int at = start;
        while (at <= index)
        {
            string word = ByteText.Decode(args[at]);
            if (Array.Find(clauses, known => known.Word.Equals(word, StringComparison.OrdinalIgnoreCase))
                is not { } clause)
            {
                return true;
            }

            if (index - at <= clause.Arguments)
                return index > at && clause.IsSecret;

            at += clause.Arguments + 1;
        }

        return false;
    }

    /// <summary>
    /// A keyword of a command, the number of arguments that follow it, and whether they are secret.
    /// </summary>
    private sealed record Clause(string Word, int Arguments, bool IsSecret);
}
