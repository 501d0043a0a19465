namespace Redis.Server.Engine.Commands;

/// <summary>The limits of the reply that a command writes for a script. They are the same on every node.</summary>
internal interface IScriptReply
{
    long MaxLength { get; }

    /// <summary>Judges the complete reply of a command that is about to remove what it has replied with.</summary>
    bool TryAccept();
}
