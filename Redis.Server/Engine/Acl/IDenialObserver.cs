namespace Redis.Server.Engine;

/// <summary>Records ACL denials that occur after a request was admitted, for example inside a script.</summary>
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
