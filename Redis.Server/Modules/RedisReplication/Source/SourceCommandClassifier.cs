namespace Redis.Server.Modules.RedisReplication;

/// <summary>The role of a command in a replication stream or append-only file.</summary>
internal enum SourceCommandKind
{
    /// <summary>An ordinary command to execute.</summary>
    Run,

    /// <summary>SELECT, which sets the database of the commands after it.</summary>
    Select,

    /// <summary>MULTI.</summary>
    Multi,

    /// <summary>EXEC.</summary>
    Exec,

    /// <summary>REPLCONF GETACK, which requests an acknowledgement.</summary>
    GetAck,

    /// <summary>A keepalive, or a timestamp annotation in an append-only file.</summary>
    Ignored,

    /// <summary>
    /// A command of a newer Redis version, which must be rewritten into a form that this server supports
    /// (<see cref="NewerCommandRewriter"/>).
    /// </summary>
    Newer,
}

/// <summary>Classifies the commands received from an upstream Redis, or from an append-only file.</summary>
internal static class SourceCommandClassifier
{
    public static SourceCommandKind Classify(CommandArgs args)
    {
        if (args.Count == 0 || args.Is(0, "ping"u8) || IsAnnotation(args[0]))
            return SourceCommandKind.Ignored;
        if (args.Is(0, "select"u8))
            return SourceCommandKind.Select;
        if (args.Is(0, "multi"u8))
            return SourceCommandKind.Multi;
        if (args.Is(0, "exec"u8))
            return SourceCommandKind.Exec;
        if (args.Is(0, "replconf"u8))
            return SourceCommandKind.GetAck;
        return NewerCommandRewriter.NeedsRewrite(args) ? SourceCommandKind.Newer : SourceCommandKind.Run;
    }

    private static bool IsAnnotation(ReadOnlySpan<byte> word) => word is [(byte)'#', ..];

    /// <summary>
    /// Looks the command up in the command table. Returns why this server cannot execute it, or null.
    /// </summary>
    public static string? Resolve(CommandContext context, CommandArgs args, int database, out Command? command)
    {
        command = context.Table.Lookup(args);
        if (command?.Handler is null || command.Since > context.Version || !command.Accepts(args.Count))
        {
            string name = RdbReader.Printable(args[0].ToArray());
            return $"the source ran '{name}', which this server does not have in that form";
        }

        // Once all members support SourceBypassesLimits, the source may use more databases than are configured here.
        return database < context.Options.Databases || context.Version >= GroupVersion.SourceBypassesLimits
            ? null
            : $"the source uses database {database}, and this server has {context.Options.Databases} databases: "
                + "see the option databases";
    }
}
