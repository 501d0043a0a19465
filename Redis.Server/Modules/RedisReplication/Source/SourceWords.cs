namespace Redis.Server.Modules.RedisReplication;

/// <summary>What a command means in the stream that a Redis sends its replicas.</summary>
internal enum SourceWord
{
    /// <summary>A command to be run.</summary>
    Run,

    /// <summary>SELECT: the database of those behind it.</summary>
    Select,

    /// <summary>MULTI: those up to EXEC happen at once.</summary>
    Begin,

    /// <summary>EXEC</summary>
    End,

    /// <summary>REPLCONF GETACK: how far the replica is.</summary>
    AskOffset,

    /// <summary>A sign of life, or a time in an append-only file.</summary>
    Nothing,

    /// <summary>One of a newer server, to be said in other words (<see cref="NewerWords"/>).</summary>
    Newer,
}

/// <summary>Reads the stream that a Redis sends its replicas.</summary>
internal static class SourceWords
{
    public static SourceWord Of(CommandArgs args) =>
        args.Count == 0 || args.Is(0, "ping"u8) || args[0] is [(byte)'#', ..] ? SourceWord.Nothing
        : args.Is(0, "select"u8) ? SourceWord.Select
        : args.Is(0, "multi"u8) ? SourceWord.Begin
        : args.Is(0, "exec"u8) ? SourceWord.End
        : args.Is(0, "replconf"u8) ? SourceWord.AskOffset
        : NewerWords.Has(args) ? SourceWord.Newer
        : SourceWord.Run;

    /// <summary>Why a command cannot be run here, or null: then <paramref name="command"/> is its row.</summary>
    public static string? WhyNot(CommandContext context, CommandArgs args, int database, out Command? command)
    {
        command = context.Table.Named(args);
        if (command?.Handler is null || command.Since > context.Version || !command.Accepts(args.Count))
        {
            string name = RdbReader.Printable(args[0].ToArray());
            return $"the source ran '{name}', which this server does not have in that form";
        }

        return database < context.Options.Databases || context.Version >= GroupVersion.SourceDecides
            ? null
            : $"the source uses database {database}, and this server has {context.Options.Databases} databases: "
                + "see the option databases";
    }
}
