namespace Redis.Server.Tests.Chaos;

/// <summary>A violation of a guarantee.</summary>
/// <param name="Name">Its name in the literature, or a short description.</param>
/// <param name="Explanation">The evidence.</param>
internal sealed record Anomaly(string Name, string Explanation)
{
    public override string ToString() => $"{Name}: {Explanation}";
}
