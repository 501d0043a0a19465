namespace Redis.Server.Frontend.Configuration;

/// <summary>A constraint between the values of two options, checked at startup and on each CONFIG SET.</summary>
/// <param name="First">The name of the first option.</param>
/// <param name="Second">The name of the second option.</param>
/// <param name="Validate">
/// Returns an error that names both options if their current values conflict, otherwise null.
/// </param>
internal sealed record OptionConstraint(string First, string Second, Func<string?> Validate)
{
    public bool Involves(Option option) => option.Name == First || option.Name == Second;
}
