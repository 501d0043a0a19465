namespace Redis.Server.Frontend.Security;

/// <summary>What <see cref="UserRules"/> must know about this node to judge its files.</summary>
internal interface IMemberFiles
{
    ISharedItemObserver? Shards { get; }

    /// <summary>This node's files as it would announce them next.</summary>
    LineAnnouncement Describe();
}
