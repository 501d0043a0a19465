namespace Redis.Server.Frontend.Configuration;

/// <summary>A constraint between the values of two options, checked at startup and on each CONFIG SET.</summary>
internal sealed record OptionConstraint(string First, string Second, Func<string?> Validate)
{
    public bool Involves(Option option) => option.Name == First || option.Name == Second;
}
