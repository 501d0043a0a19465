using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Requests;

/// <summary>What a node must know about a login before it runs a command about itself.</summary>
internal enum LoginProof
{
    None,

    /// <summary>A repair: the login is confirmed, or matches the node's own configuration.</summary>
    Configuration,

    /// <summary>The command runs anyway, but shows secrets only to a confirmed login.</summary>
    ConfirmationForSecrets,

    /// <summary>The command gives data or secrets, or switches on something that does.</summary>
    Confirmation,
}

/// <summary>Says which local commands a login may run that the cluster may have revoked.</summary>
internal static class LoginProofs
{
    private const string RaftPrefix = "raft.";

    // With a value other than their default, these serve data without a leader, or to somebody else.
    private static readonly string[] OpeningOptions =
    [
        "raft.follower-reads", "raft.quorum-reads", "raft.ignored-commands", "backup-to", "tls-auth-clients-user",
        "acl-pubsub-default",
    ];

    public static LoginProof NeededFor(LocalCommand command, CommandArgs args, OptionTable options) =>
        command.FullName switch
        {
            "sync" or "psync" or "monitor" or "debug" or "migrate" or "raft.scan" or "slowlog|get" or "hotkeys|get"
                or "pubsub|channels" or "pubsub|shardchannels" or "acl|list" or "acl|getuser" or "acl|log" =>
                LoginProof.Confirmation,
            "raft.debug" when args.Is(1, "exec"u8) => LoginProof.Confirmation,
            "raft.shardgroup" when args.Is(1, "items"u8) => LoginProof.Confirmation,
            "config|get" => ForGet(args, options, prefix: ""),
            "config|set" => ForSet(args, options, prefix: ""),
            "raft.config" when args.Is(1, "set"u8) => ForSet(args, options, RaftPrefix),
            "raft.config" => ForGet(args, options, RaftPrefix),

            // RAFT.ACCESS has a digest of the passwords. The others can make this node log in at any address.
            "config|rewrite" or "raft.access" or "raft.shardgroup" => LoginProof.Configuration,
            "raft.node" when args.Is(1, "add"u8) || args.Is(1, "replace"u8) || args.Is(1, "move"u8) =>
                LoginProof.Configuration,
            _ => LoginProof.None,
        };

    private static LoginProof ForGet(CommandArgs args, OptionTable options, string prefix)
    {
        for (int i = 2; i < args.Count; i++)
        {
            if (options.MatchesSecret(NameOf(args[i], prefix)))
                return LoginProof.ConfirmationForSecrets;
        }

        return LoginProof.None;
    }

    private static LoginProof ForSet(CommandArgs args, OptionTable options, string prefix)
    {
        for (int i = 2; i + 1 < args.Count; i += 2)
        {
            if (options.Find(NameOf(args[i], prefix)) is { } option && Opens(option, ByteText.Decode(args[i + 1])))
                return LoginProof.Confirmation;
        }

        return LoginProof.Configuration;
    }

    private static bool Opens(Option option, string value)
    {
        if (value == option.Text)
            return false;

        return option.Name == "requirepass"
            ? value.Length == 0 : OpeningOptions.Contains(option.Name) && value != option.DefaultText;
    }

    private static string NameOf(ReadOnlySpan<byte> word, string prefix)
    {
        string name = ByteText.Decode(word);
        return name.StartsWith(prefix, StringComparison.OrdinalIgnoreCase) ? name : prefix + name;
    }
}
