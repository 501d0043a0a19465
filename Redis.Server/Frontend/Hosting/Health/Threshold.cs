namespace Redis.Server.Frontend.Hosting;

/// <summary>The boundary beyond which a <see cref="Reading"/> raises a warning.</summary>
/// <param name="Number">The boundary, or its factor if it is relative.</param>
/// <param name="IsRelative">Whether the boundary is a multiple of <see cref="Reading.Limit"/>.</param>
/// <param name="IsMinimum">Whether lower values raise the warning, instead of higher ones.</param>
internal sealed record Threshold(double Number, bool IsRelative, bool IsMinimum)
{
    public static Threshold BelowLimit { get; } = new(1, IsRelative: true, IsMinimum: true);

    public static Threshold AboveLimitTimes(double factor) => new(factor, IsRelative: true, IsMinimum: false);

    public static Threshold Above(double value) => new(value, IsRelative: false, IsMinimum: false);

    public bool IsCrossedBy(Reading reading)
    {
        double boundary = IsRelative ? Number * reading.Limit : Number;
        return IsMinimum ? reading.Value < boundary : reading.Value > boundary;
    }
}
