namespace Raft.Core.Tests.Harness;

/// <summary>
/// The commits of the releases, named by their version without its dots. Tests build them from the history, so it must
/// not be rewritten. The scripts in .ci read this file too.
/// </summary>
internal static class Released
{
    public const string V010 = "5397305";
    public const string V010Later = "9b962ff";
    public const string V020 = "238df452";
    public const string V030 = "b567e63b";
    public const string V040 = "3c98f16b";
    public const string V050 = "1fcecc38";
    public const string V060 = "e2c6eb50";
    public const string V070 = "d11294ae";
    public const string V080 = "8ba5686f";
    public const string V090 = "52c898eb";
    public const string V0100 = "42944ab6";
    public const string V0110 = "74a18ce1";
    public const string V0120 = "6790ae84";
    public const string V0130 = "98704dbc";
    public const string V0140 = "69ccd185";
    public const string V0150 = "53472b50";

    public const string Previous = V0150;
    public const int PreviousGroupVersion = 14;
    public const int PreviousProtocol = 10;
    public const int PreviousRuntime = 11;
}
