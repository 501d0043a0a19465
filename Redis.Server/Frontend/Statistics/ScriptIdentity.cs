namespace Redis.Server.Frontend.Statistics;

/// <summary>The client that the slow log shows for a script's calls. As in Redis, it has no address or name.</summary>
internal sealed class ScriptIdentity : IClientIdentity
{
    public static ScriptIdentity Instance { get; } = new();

    public string Address => "?:0";

    public int Database => 0;

    public string Name => "";

    public bool SentLowerCaseMultiExec => false;
}
