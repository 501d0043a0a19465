namespace Redis.Server.Frontend.Hosting;

/// <summary>
/// The variable parts of <see cref="HealthCondition.Summary"/>. A node supplies what it has measured
/// (<see cref="ReadingTerms"/>), and an <see cref="AlertRule"/> supplies placeholders that Prometheus fills in.
/// </summary>
internal interface ISummaryTerms
{
    string Cluster { get; }

    /// <summary>The cluster at the beginning of a sentence.</summary>
    string ClusterCapitalized { get; }

    /// <summary>The node that has measured the value.</summary>
    string Node { get; }

    /// <summary>The value as a plain number.</summary>
    string Value { get; }

    /// <summary>The value as a percentage, without the percent sign.</summary>
    string Percent { get; }

    /// <summary>The value as an index of the log, with all its digits.</summary>
    string Index { get; }

    /// <summary>The value as a size, such as "1.50 GB".</summary>
    string Bytes { get; }

    /// <summary>The value as a duration, such as "2d 5h".</summary>
    string Duration { get; }

    /// <summary>One of <see cref="Reading.Labels"/>.</summary>
    string Label(string name);
}
