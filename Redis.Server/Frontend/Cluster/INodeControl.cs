using Redis.Server.Frontend.Configuration;

namespace Redis.Server.Frontend.Cluster;

/// <summary>What commands need from the host, which owns the node's files and life cycle.</summary>
internal interface INodeControl
{
    /// <summary>Progress of the current or last loading of a snapshot.</summary>
    LoadingProgress Loading { get; }

    /// <summary>Stops this node after its removal from the cluster, and archives its files.</summary>
    void OnRemoved();

    /// <summary>
    /// Changes options that affect how entries are applied. If this node leads, it replicates the new values.
    /// </summary>
    void OverrideDataOptions(Func<DataOptions, DataOptions> change);

    /// <summary>
    /// Replicates the group-wide options among those that CONFIG SET has set. Returns true if a proposal is under way,
    /// whose end calls <paramref name="done"/>. Apply thread only.
    /// </summary>
    bool ShareOptions(IEnumerable<Option> changed, Action done);

    /// <summary>Saves the state to an in-memory snapshot and loads it again. Apply thread only.</summary>
    void ReloadData();
}
