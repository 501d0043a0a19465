namespace Redis.Server.Engine;

/// <summary>
/// Records ACL denials that occur while a request runs, after it has passed the initial permission check. An example is
/// a command that a script calls.
/// </summary>
internal interface IDenialObserver : IAclErrorObserver
{
    /// <summary>Records a denial of the command, key or channel named by <paramref name="what"/>.</summary>
    void OnDenied(AclReason reason, AclContext context, string what);
}

/// <summary>The context in which a command was denied.</summary>
internal enum AclContext
{
    TopLevel,
    Multi,
    Lua,
}
