namespace Redis.Server.Frontend;

/// <summary>
/// The client of a command that only the leader can answer: its own, or that of a follower that passes requests on.
/// </summary>
internal interface IGroupClient
{
    /// <summary>The services of the leader.</summary>
    ClientServices Services { get; }

    RequestStream Requests { get; }
}
