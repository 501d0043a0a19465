namespace Redis.Server.Data;

/// <summary>What this server has to know of a command beyond the <see cref="CommandFlags"/> that Redis tells.</summary>
[Flags]
internal enum CommandTraits
{
    None = 0,

    /// <summary>See <see cref="Command.IsQuick"/>.</summary>
    Quick = 1 << 0,

    /// <summary>
    /// It has to know what its caller may do while it runs: it runs other commands, or its arguments do not name all
    /// keys it looks at.
    /// </summary>
    AsksForRights = 1 << 1,

    /// <summary>It makes its client watch keys.</summary>
    Watches = 1 << 2,

    /// <summary>It ends a transaction, and may name keys on which that depends.</summary>
    EndsTransaction = 1 << 3,

    /// <summary>Its first argument is the database of the commands behind it.</summary>
    Selects = 1 << 4,

    /// <summary>It removes all keys of its database.</summary>
    EmptiesDatabase = 1 << 5,

    /// <summary>It removes all keys of all databases.</summary>
    EmptiesAll = 1 << 6,

    /// <summary>It changes a part of a string, and leaves the time to live alone.</summary>
    ChangesPart = 1 << 7,

    /// <summary>It is how replicas hear that a key's time to live has changed, and nothing else.</summary>
    TellsExpiry = 1 << 8,

    /// <summary>Its first argument is a channel that the caller needs the right to.</summary>
    NamesChannel = 1 << 9,

    /// <summary>All its arguments are.</summary>
    NamesChannels = 1 << 10,

    /// <summary>They are patterns of channels.</summary>
    NamesPatterns = 1 << 11,

    /// <summary>Followers take it whatever raft.follower-proxy says: libraries publish where they listen.</summary>
    IsTakenAnywhere = 1 << 12,

    /// <summary>Its first argument is the text of a script that may write.</summary>
    NamesScript = 1 << 13,

    /// <summary>Its first argument is the SHA-1 of one.</summary>
    NamesScriptDigest = 1 << 14,

    /// <summary>Its reply differs from node to node, so it must not enter replicated state.</summary>
    NodeLocalReply = 1 << 20,
}
