namespace Redis.Server.Engine;

/// <summary>
/// A guard at apply time: decides, at a request's place in the log, whether this group serves its keys.
/// </summary>
internal interface ISlotRules
{
    /// <summary>The error reply with which the last request was refused; empty if it was admitted.</summary>
    byte[] LastRefusal { get; }

    /// <summary>Called before each entry or read.</summary>
    void Forget();

    /// <summary>A stored RAFT.ONCE reply repeats a change that other groups may still lack.</summary>
    void OnMetadataChangeRepeated();

    /// <summary>Whether a command may run. If not, the guard has written the reply.</summary>
    bool Admits(Command command, CommandArgs args);

    /// <summary>The same for the commands of a transaction, as RESP frames.</summary>
    bool AdmitsAll(ReadOnlySpan<byte> frames);

    /// <summary>The error for a blocked command whose keys this group no longer serves, or null.</summary>
    string? RefusalOf(BlockedClient client);

    /// <summary>The error for a subscription to shard channels that this group does not serve, or null.</summary>
    string? RefusalOfChannels(IReadOnlyList<byte[]> channels);

    /// <summary>The error for a script's call on keys that this group does not serve, or null.</summary>
    string? RefusalInScript(Command command, CommandArgs args);
}
