using Redis.Server.Engine.Commands;

namespace Redis.Server.Engine.Acl;

/// <summary>
/// Records ACL denials that occur while a request runs, after it has passed the initial permission check.
/// </summary>
internal interface IDenialObserver
{
    /// <summary>Records a denial of the command, key or channel named by <paramref name="what"/>.</summary>
    void OnDenied(AclReason reason, AclContext context, string what);

    /// <summary>
    /// If an error quotes an ACL rule, replaces the quote with the rule as the client typed it. The two can differ,
    /// because passwords are hashed before a rule enters the log.
    /// </summary>
    string AsTyped(string error) => error;
}
