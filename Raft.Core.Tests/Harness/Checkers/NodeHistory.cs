namespace Raft.Core.Tests.Harness;

/// <summary>What the checkers remember of one incarnation of a node between two steps.</summary>
internal sealed class NodeHistory
{
    private readonly List<(long Index, ClusterConfiguration Configuration)> _configurations = [];

    public LogCursors Cursors { get; set; }

    public Contacts Contacts { get; } = new();

    public ReadEvidence Reads { get; } = new();

    public RaftRole Role { get; set; }

    public long Term { get; set; }

    /// <summary>The last term in which this incarnation led.</summary>
    public long LedTerm { get; set; }

    /// <summary>The configuration in the log after the last step.</summary>
    public ClusterConfiguration SettledConfiguration { get; private set; } = ClusterConfiguration.Empty;

    /// <summary>The latest configuration in the log, committed or not.</summary>
    public ClusterConfiguration Configuration =>
        _configurations.Count == 0 ? ClusterConfiguration.Empty : _configurations[^1].Configuration;

    /// <summary>The previous configuration, if known.</summary>
    public ClusterConfiguration PreviousConfiguration =>
        _configurations.Count < 2 ? Configuration : _configurations[^2].Configuration;

    /// <summary>The index of the latest configuration, or 0.</summary>
    public long ConfigurationIndex => _configurations.Count == 0 ? 0 : _configurations[^1].Index;

    /// <summary>The index of the first known configuration that contains a member.</summary>
    public long FirstIndexWith(int id) => _configurations.Find(c => c.Configuration.Find(id) is not null).Index;

    /// <summary>The target of a TimeoutNow sent in this step, and the sender's last entry at that time.</summary>
    public (int Target, EntryId Last)? Asked { get; set; }

    public bool ConfigurationMoved => !ReferenceEquals(SettledConfiguration, Configuration);

    public void Settle() => SettledConfiguration = Configuration;

    public void AddConfiguration(long index, ClusterConfiguration configuration) =>
        _configurations.Add((index, configuration));

    public void DropConfigurationsFrom(long index) => _configurations.RemoveAll(c => c.Index >= index);

    public void ResetConfiguration(long index, ClusterConfiguration configuration)
    {
        _configurations.Clear();
        AddConfiguration(index, configuration);
    }
}
