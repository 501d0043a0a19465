// The data of Release060Tests has two classes with one name, which a reader finds only by their full names.
namespace Harbour;

internal abstract record Leg;

internal static class Sea
{
    public sealed record Route(int Miles) : Leg;
}

internal static class Rail
{
    public sealed record Route(int Miles) : Leg;
}
